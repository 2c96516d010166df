#include "http/paths/spellings.h"

#include "http/bytes.h"

enum form { AS_IS, SHORT, RULE_ALONE, LOWER, SHORT_LOWER, FORMS };

static uint8_t lower(uint8_t c)
{
	return c >= 'A' && c <= 'Z' ? c | 0x20 : c;
}

static struct span after(struct span s, size_t n)
{
	return span_of(s.p + n, s.n - n);
}

/* Tests whether the path starts with `name`, followed by its end or by one of `ends`. */
static bool starts_with(struct span path, const char *name, const char *ends)
{
	size_t n = strlen(name);

	return path.n >= n && http_is(span_of(path.p, n), name) &&
	       (path.n == n || memchr(ends, path.p[n], strlen(ends)));
}

static struct span next_segment(struct span path)
{
	const uint8_t *slash = memchr(path.p, '/', path.n);

	return after(path, slash ? (size_t)(slash - path.p) : path.n);
}

static bool is_digit(uint8_t c)
{
	return c >= '0' && c <= '9';
}

/* `rest` is an end of s->path. A dot between two digits starts no extension, because /v1.1 is another version than /v1. */
static bool starts_extension(const struct http_spellings *s, struct span rest)
{
	bool follows_digit = rest.n < s->path.n && is_digit(s->path.p[s->path.n - rest.n - 1]);

	return s->has_scripts && rest.p[0] == '.' &&
	       !(follows_digit && rest.n > 1 && is_digit(rest.p[1]));
}

/* Skips what may follow a segment of the rule. `rule` is the rest of that. */
static struct span skip_additions(
	const struct http_spellings *s, struct span path, struct span rule)
{
	if (path.n > 0 && (path.p[0] == ';' || starts_extension(s, path)))
		path = next_segment(path);
	if (s->has_scripts && starts_with(path, "/index.php", "/;") &&
		!starts_with(rule, "/index", "/."))
		path = next_segment(after(path, 1));
	return path;
}

static struct span stem_of(struct span rule)
{
	return span_of(rule.p, rule.n - (rule.n > 0 && rule.p[rule.n - 1] == '/'));
}

/* Finds what follows the rule's path, with and without the additions to its last segment. */
static bool align(struct http_spellings *s)
{
	struct span path = s->path, stem = stem_of(s->rule);

	for (size_t i = 0; i < stem.n; i++, path = after(path, 1)) {
		if (stem.p[i] == '/')
			path = skip_additions(s, path, after(stem, i));
		if (path.n == 0 || lower(path.p[0]) != lower(stem.p[i]))
			return false;
	}
	s->_rest = path;
	s->_short_rest = skip_additions(s, path, span_str(""));
	return true;
}

/* Returns the length, or 0 if the form adds nothing to the earlier ones. */
static size_t write_form(const struct http_spellings *s, enum form form, uint8_t *out)
{
	bool is_short = form == SHORT || form == SHORT_LOWER;
	struct span start = stem_of(s->rule), rest = is_short ? s->_short_rest : s->_rest;

	if (is_short && rest.n == s->_rest.n)
		return 0;
	if (form == RULE_ALONE) {
		if (s->_short_rest.n > 0 && !span_eq(s->_short_rest, span_str("/")))
			return 0;
		start = s->rule;
		rest.n = 0;
	}
	memcpy(out, start.p, start.n);
	for (size_t i = 0; i < rest.n; i++)
		out[start.n + i] = form >= LOWER ? lower(rest.p[i]) : rest.p[i];
	return start.n + rest.n;
}

bool http_spellings_next(struct http_spellings *s, uint8_t *out, struct span *ret)
{
	if (s->_tried == 0 && !align(s))
		return false;
	while (s->_tried < (s->is_pattern ? FORMS : LOWER)) {
		struct span found = span_of(out, write_form(s, (enum form)s->_tried++, out));

		if (found.n > 0 && !span_eq(found, s->path)) {
			*ret = found;
			return true;
		}
	}
	return false;
}

/* Joins the names of the segments, except for "index". A rule can end in the middle of a name, so the starts of that
 * one are left out too. */
struct span http_spellings_key(struct span path, uint8_t out[HTTP_SPELLINGS_KEY_MAX])
{
	size_t n = 0;

	for (; path.n > 0 && n < HTTP_SPELLINGS_KEY_MAX; path = next_segment(path)) {
		size_t length = 0;

		path = after(path, 1);
		while (length < path.n && path.p[length] != '/' && path.p[length] != '.' &&
			path.p[length] != ';')
			length++;
		if (length <= strlen("index") &&
			http_same(span_of(path.p, length), span_of("index", length)))
			continue;
		for (size_t i = 0; i < length && n < HTTP_SPELLINGS_KEY_MAX; i++)
			out[n++] = lower(path.p[i]);
	}
	return span_of(out, n);
}
