#include "config/routing/star_warnings.h"

#include "config/reader/keys.h"

#include <string.h>

/* Returns the first n bytes of the setting's text in quotes. A path from a variable may be a secret. */
static const char *quoted_start(struct config_reader *r, const config_setting_t *s, size_t n)
{
	const char *text = n > 0 ? config_setting_get_string(s) : "/";

	if (config_variable_in(r, s))
		return "\"...\"";
	return config_quoted(arena_printf(r->scratch, "%.*s", n > 0 ? (int)n : 1, text),
		arena_alloc(r->scratch, CONFIG_QUOTED_MAX));
}

/* Returns an expression in which each star of the path matches anything. */
static const char *expression_for(struct config_reader *r, const char *path)
{
	const char *text = "^";

	for (const char *c = path; *c; c++)
		if (*c == '*')
			text = arena_printf(r->scratch, "%s%s", text, c[1] ? ".*" : "");
		else if (strchr(".+?$|(){}", *c))
			text = arena_printf(r->scratch, "%s[%c]", text, *c);
		else
			text = arena_printf(r->scratch, "%s%c", text, *c);
	return strchr("*/", path[strlen(path) - 1]) ? text
						    : arena_printf(r->scratch, "%s(/|$)", text);
}

static void check_path(struct config_reader *r, const config_setting_t *s, bool is_in_match)
{
	const char *text = s ? config_setting_get_string(s) : NULL;
	const char *star = text ? strchr(text, '*') : NULL, *form;
	char quoted[CONFIG_QUOTED_MAX];

	if (!star)
		return;
	if (star[1])
		form = arena_printf(r->scratch,
			is_in_match ? "path_regex = %s" : "match = { path_regex = %s; }",
			config_variable_in(r, s) ? "\"...\""
						 : config_quoted(expression_for(r, text), quoted));
	else if (text_ends(text, "/*"))
		form = arena_printf(
			r->scratch, "path = %s", quoted_start(r, s, (size_t)(star - text) - 1));
	else
		form = arena_printf(
			r->scratch, "path_prefix = %s", quoted_start(r, s, (size_t)(star - text)));
	config_warning(r, s, "found %s, but this * is not a wildcard; instead, write %s",
		quoted_start(r, s, strlen(text)), form);
}

/* The reader has limited the depth of the tree. */
static void check_condition(struct config_reader *r, const config_setting_t *s, bool is_path)
{
	const char *key = config_setting_name(s);

	if (config_note(r, s)->origin) /* a copy of the site's */
		return;
	if (key)
		is_path = text_starts(key, "path") && !text_eq(key, "path_regex");
	if (is_path)
		check_path(r, s, true);
	for (int i = 0; i < config_setting_length(s); i++)
		check_condition(r, config_setting_get_elem(s, (unsigned)i), is_path);
}

void config_warn_other_stars(struct config_reader *r, const config_setting_t *s, bool skips_path)
{
	if (!skips_path)
		check_path(r, config_member(s, "path"), false);
	check_path(r, config_member(s, "path_prefix"), false);
	if (config_member(s, "match"))
		check_condition(r, config_member(s, "match"), false);
}
