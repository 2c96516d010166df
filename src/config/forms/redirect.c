#include "config/forms/redirect.h"

#include "config/middleware/placeholders.h"
#include "config/reader/tree.h"
#include "config/reader/variables.h"
#include "http/authority.h"
#include "http/bytes.h"
#include "url/url.h"

#include <string.h>

#define URL_EXPECTED "a URL such as \"https://example.org\", or a path such as \"/new\""
#define SCHEME_ONLY "redirect = { scheme = \"%s\"; };"

/* The parts that the text lacks are NULL. */
struct target {
	const char *scheme, *host, *path;
};

static const char *scheme_of(const char *url)
{
	struct url_parts u = url_split(url);

	return u.is_https ? "https" : u.is_http ? "http" : NULL;
}

/* Returns the offset of the first placeholder, known or not, or else the length. */
static size_t fixed_length(struct arena *a, const char *url)
{
	size_t n = strcspn(url, "${");
	struct placeholder found;

	if (placeholder_find(a, url, &found) && (const char *)found.text.p < url + n)
		return (size_t)((const char *)found.text.p - url);
	return n;
}

static bool parse_target(struct arena *a, const char *url, struct target *ret)
{
	struct target t = {.scheme = scheme_of(url), .path = url};
	struct url_parts u = url_split(url);
	struct http_authority authority;

	if (url[fixed_length(a, url)] || strpbrk(url, "?#") ||
		!http_is_all(span_str(url), HTTP_BYTE_TARGET))
		return false;
	if (t.scheme) {
		t.host = arena_printf(a, "%.*s", (int)u.authority.n, u.after_scheme);
		t.path = u.rest[0] ? u.rest : NULL;
		if (!http_authority_parse(u.authority, &authority))
			return false;
	} else if (url[0] != '/' || url[1] == '/') {
		return false;
	}
	*ret = t;
	return true;
}

void config_expand_redirect(struct config_reader *r, config_setting_t *s)
{
	const char *url = s ? config_setting_get_string(s) : NULL;
	struct target t;

	if (!url || !parse_target(r->scratch, url = arena_strdup(r->scratch, url), &t))
		return;
	/* The parts of a variable's value could not be printed as that variable. */
	if (config_variable_in(r, s))
		config_note(r, s)->written = url;
	tree_make_group(s);
	if (t.scheme) {
		tree_set_default(r, s, "scheme", t.scheme);
		tree_set_default(r, s, "host", t.host);
	}
	if (t.path)
		tree_set_default(r, s, "path", t.path);
}

/* --- errors --- */

/* Reports as config_error_why() does, for a text that has its own line to copy. */
static void refuse(
	struct config_reader *r, const config_setting_t *s, const char *why, const char *line)
{
	config_error(r, s, "found %s: %s; expected %s", config_found(r, s), why, line);
}

/* Returns `url` if it is a valid target that a message may show, and else an example. */
static const char *shown(struct config_reader *r, const config_setting_t *s, const char *url)
{
	struct target t;

	return !config_variable_in(r, s) && placeholders_can_show(url) &&
			       parse_target(r->scratch, url, &t)
		       ? url
		       : "https://example.org";
}

/* redirect_regex is no action, so its route needs one for the requests that it leaves alone. An entry of
 * `paths` has its site's. */
static const char *by_regex(struct config_reader *r, const config_setting_t *s, const char *regex,
	const char *replacement)
{
	return arena_printf(r->scratch,
		"redirect_regex = { regex = \"%s\"; replacement = \"%s\"; status = 301; };%s",
		regex, replacement,
		config_site_of(config_setting_parent(s)) ? "" : " respond = { status = 404; };");
}

static bool is_whole_path(const char *template)
{
	return text_eq(template, "{uri}") || text_eq(template, "{path}") ||
	       text_eq(template, "{path}?{query}");
}

static void refuse_placeholder(struct config_reader *r, const config_setting_t *s, const char *url)
{
	static const char why[] = "redirect has no placeholders";
	struct arena *a = r->scratch;
	const char *ours = placeholders_translate(a, url, true).template, *fixed, *rest, *line;
	const char *scheme = scheme_of(url);
	struct target t;

	if (!ours)
		ours = url;
	if (text_starts(ours, "{scheme}://"))
		ours = arena_printf(a, "https%s", ours + strlen("{scheme}"));
	fixed = arena_printf(a, "%.*s", (int)fixed_length(a, ours), ours);
	rest = ours + strlen(fixed);
	if (scheme && !fixed[strlen(scheme) + strlen("://")] &&
		(text_starts(rest, "{host}") || text_starts(rest, "{hostname}")) &&
		is_whole_path(strchr(rest, '}') + 1))
		line = arena_printf(a, SCHEME_ONLY " which keeps the host, path and query", scheme);
	else if (!parse_target(a, fixed, &t) || !is_whole_path(rest))
		line = arena_printf(a, "a regular expression such as %s",
			by_regex(r, s, "^https?://[^/]+/old/(.*)", "https://example.org/new/$1"));
	else if (!t.path)
		line = arena_printf(
			a, "redirect = \"%s\"; which keeps the path and query", shown(r, s, fixed));
	else
		line = by_regex(
			r, s, "^https?://[^/]+(.*)", arena_printf(a, "%s$1", shown(r, s, fixed)));
	refuse(r, s, why, line);
}

static void refuse_query(struct config_reader *r, const config_setting_t *s, const char *url)
{
	struct arena *a = r->scratch;
	size_t n = strcspn(url, "?#");
	const char *base = shown(r, s, arena_printf(a, "%.*s", (int)n, url));
	const char *ending = url[n] == '?' ? "?NAME=VALUE" : "#FRAGMENT";

	if (!config_variable_in(r, s) && placeholders_can_show(url))
		ending = url + n;
	refuse(r, s, "redirect cannot set a query or a fragment",
		arena_printf(a, "redirect = \"%s\"; which keeps the request's query, or else %s",
			base, by_regex(r, s, "^.+", arena_printf(a, "%s%s", base, ending))));
}

void config_refuse_redirect_url(struct config_reader *r, const config_setting_t *s)
{
	struct arena *a = r->scratch;
	const char *url = config_setting_get_string(s), *dollar = strstr(url, "${");
	const char *scheme = scheme_of(arena_printf(a, "%s://", url));
	const char *completed = arena_printf(a, "https://%s", url + strspn(url, "/"));
	struct target t;

	if (dollar && config_quoted_dollar("redirect", dollar) == CONFIG_DOLLAR_DOUBTFUL)
		config_error_found(r, s, URL_EXPECTED); /* the reader adds where variables go */
	else if (url[fixed_length(a, url)])
		refuse_placeholder(r, s, url);
	else if (strpbrk(url, "?#"))
		refuse_query(r, s, url);
	else if (!http_is_all(span_str(url), HTTP_BYTE_TARGET))
		config_error_why(
			r, s, "spaces and special characters must be encoded as %XX", URL_EXPECTED);
	else if (scheme && strlen(url) <= strlen(scheme) + strlen("://"))
		refuse(r, s, "it has no host", arena_printf(a, SCHEME_ONLY, scheme));
	else if (parse_target(a, completed, &t) && strchr(t.host, '.'))
		refuse(r, s, "it has no scheme",
			arena_printf(a, "redirect = \"%s\";", shown(r, s, completed)));
	else
		config_error_found(r, s, URL_EXPECTED);
}

/* Returns a string that a message may show, or NULL. */
static const char *showable(struct config_reader *r, const config_setting_t *s)
{
	const char *text = s ? config_setting_get_string(s) : NULL;

	return text && !config_variable_in(r, s) && placeholders_can_show(text) ? text : NULL;
}

static const char *key_text(struct config_reader *r, const char *key, const char *value)
{
	return value ? arena_printf(r->scratch, " %s = \"%s\";", key, value) : "";
}

/* Whatever their keys are called, a URL or a path is the target, and a number from 301 to 308 the status. */
const char *config_redirect_line(
	struct config_reader *r, const config_setting_t *redirect, const config_setting_t *status)
{
	struct target t = {0}, found;
	const config_setting_t *s;

	for (unsigned i = 0; (s = config_setting_get_elem(redirect, i)) != NULL; i++) {
		const char *name = config_setting_name(s);
		const char *text = config_note(r, redirect)->written ? NULL : showable(r, s);

		if (config_integer(s) >= 301 && config_integer(s) <= 308)
			status = status ? status : s;
		else if (text_eq(name, "scheme"))
			t.scheme = text;
		else if (text_eq(name, "host"))
			t.host = text;
		else if (text && parse_target(r->scratch, text, &found))
			t = (struct target){found.scheme ? found.scheme : t.scheme,
				found.host ? found.host : t.host, found.path ? found.path : t.path};
	}
	if (!t.scheme && !t.host && !t.path)
		t.path = "/new";
	return arena_printf(r->scratch, "redirect = {%s%s%s status = %lld; };",
		key_text(r, "scheme", t.scheme), key_text(r, "host", t.host),
		key_text(r, "path", t.path), status ? config_integer(status) : 301);
}
