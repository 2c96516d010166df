/* Warns about a placeholder or a capture group in a path that is used as it is written. */
#include "config/advice/parts.h"

#include "config/middleware/placeholders.h"
#include "keydoc/keydoc.h"

#include <ctype.h>
#include <string.h>

/* Returns an empty span if there is none. A path that really has "$1" can spell it "%241". */
static struct span find(struct config_reader *r, const config_setting_t *s)
{
	const char *text = s ? config_setting_get_string(s) : NULL;
	struct placeholder found;

	if (!text || config_variable_in(r, s))
		return span_str("");
	for (const char *p = text; (p = strchr(p, '$')) != NULL; p++)
		if (isdigit((unsigned char)p[1]))
			return span_of(p, 2);
	return placeholder_find(r->scratch, text, &found) ? found.text : span_str("");
}

static void warn(
	struct config_reader *r, const config_setting_t *s, const char *advice, const char *key)
{
	struct span found = find(r, s);

	if (found.n > 0)
		config_warning(r, s, "%.*s is used literally; %s. Example: %s", (int)found.n,
			(const char *)found.p, advice, keydoc_find(key)->example);
}

void advise_placeholders(struct config_reader *r, const config_setting_t *s)
{
	static const char by_regex[] =
		"to keep a part of the URL, replace redirect with redirect_regex, "
		"on a site or route that has servers";

	warn(r, config_member(config_member(s, "redirect"), "host"), by_regex,
		"listeners.routes.redirect_regex");
	warn(r, config_member(config_member(s, "redirect"), "path"), by_regex,
		"listeners.routes.redirect_regex");
	warn(r, config_member(config_member(s, "rewrite"), "path"),
		"to keep a part of the path, replace path with regex and replacement",
		"listeners.routes.rewrite.regex");
}
