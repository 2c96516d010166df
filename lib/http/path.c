#include "http/path.h"

#include "http/bytes.h"

bool http_path_is_plain(struct span path)
{
	for (size_t i = 0; i < path.n; i++) {
		uint8_t c = path.p[i];

		if (c >= 'a') /* most bytes */
			continue;
		if (c == '%' || c == ';' || c == '\\' ||
			((c == '/' || c == '.') && i > 0 && path.p[i - 1] == '/'))
			return false;
	}
	return true;
}

int http_path_escape(struct span path, size_t at)
{
	if (path.n - at < 3 || path.p[at] != '%' ||
		!http_is_all(span_of(path.p + at + 1, 2), HTTP_BYTE_HEX))
		return HTTP_PATH_BAD;
	return http_hex_value(path.p[at + 1]) << 4 | http_hex_value(path.p[at + 2]);
}

struct span http_path_without_authority(struct span path)
{
	size_t at = 0;

	while (at < path.n && path.p[at] == '/')
		at++;
	if (at < 2)
		return path;
	while (at < path.n && path.p[at] != '/')
		at++;
	return at < path.n ? span_of(path.p + at, path.n - at) : span_str("/");
}

/* Decodes the byte at *at and advances past it. Returns HTTP_PATH_BAD for a bad escape or %00. */
static int next_byte(struct span path, size_t *at)
{
	int c;

	if (path.p[*at] != '%')
		return path.p[(*at)++];
	c = http_path_escape(path, *at);
	*at += 3;
	return c > 0 ? c : HTTP_PATH_BAD;
}

/* The state of path normalization. */
struct walk {
	uint8_t *out;
	size_t n;	  /* bytes written to `out` */
	size_t start;	  /* offset of the current segment */
	size_t parameter; /* offset of that segment's ";parameters"; 0 if none */
	bool climbs;	  /* a ".." has removed a segment */
	bool is_doubtful; /* servers disagree on where the segments end */
};

/*
 * Ends a segment and resolves "." and "..". Fails if the path leaves the root, or if dropping the
 * segment's parameters would leave ".", ".." or an empty segment.
 */
static bool end_segment(struct walk *w, bool is_last)
{
	size_t len = (w->parameter ? w->parameter : w->n) - w->start;

	if (len > 2 || memcmp(w->out + w->start, "..", len) != 0)
		return true;
	if (w->parameter)
		return len == 0 && is_last;
	w->is_doubtful |= len == 0 && !is_last;
	if (len == 2) {
		if (w->start == 1)
			return false;
		for (w->start--; w->out[w->start - 1] != '/'; w->start--)
			;
		w->climbs = true;
	}
	w->n = w->start;
	return true;
}

int http_path_normalize(struct span path, uint8_t *out)
{
	struct walk w = {.out = out, .n = 1, .start = 1};
	size_t at = 1;

	if (path.n == 0 || path.p[0] != '/')
		return HTTP_PATH_BAD;
	out[0] = '/';
	while (at < path.n) {
		uint8_t raw = path.p[at];
		int c = next_byte(path, &at);

		if (c < 0 || raw == '\\')
			return HTTP_PATH_BAD;
		if (raw == ';' && !w.parameter)
			w.parameter = w.n;
		if (c != '/' && c != '\\') {
			out[w.n++] = (uint8_t)c;
			continue;
		}
		w.is_doubtful |= raw == '%';
		if ((raw == '%' && w.parameter) || !end_segment(&w, false))
			return HTTP_PATH_BAD;
		if (out[w.n - 1] != '/')
			out[w.n++] = '/';
		w.start = w.n;
		w.parameter = 0;
	}
	if (!end_segment(&w, true) || (w.climbs && w.is_doubtful))
		return HTTP_PATH_BAD;
	return (int)w.n;
}

/* Consumes `prefix` from the path, skipping ";parameters" that the prefix does not have. */
static bool take_prefix(struct span *path, struct span prefix, bool any_case)
{
	const uint8_t *p = path->p, *end = p + path->n;

	for (size_t i = 0; i < prefix.n; i++) {
		if (p < end && *p == ';' && prefix.p[i] != ';')
			while (p < end && *p != '/')
				p++;
		if (p == end ||
			(*p != prefix.p[i] &&
				!(any_case && http_same(span_of(p, 1), span_of(prefix.p + i, 1)))))
			return false;
		p++;
	}
	*path = span_of(p, (size_t)(end - p));
	return true;
}

bool http_path_matches(struct span path, struct http_path_rule rule)
{
	struct span prefix = rule.exact && rule.path.n == 0 ? span_str("/") : rule.path;

	if (prefix.n == 0)
		return true;
	if (!take_prefix(&path, prefix, rule.any_case))
		return false;
	if (rule.exact)
		return path.n == 0 || (path.p[0] == ';' && !memchr(path.p, '/', path.n));
	return rule.all_endings || path.n == 0 || prefix.p[prefix.n - 1] == '/' ||
	       path.p[0] == '/' || path.p[0] == ';';
}

bool http_path_begins(struct span path, struct span prefix)
{
	return http_path_matches(path, (struct http_path_rule){prefix, .all_endings = true});
}

bool http_path_is(struct span path, struct span whole)
{
	return http_path_matches(path, (struct http_path_rule){whole, .exact = true});
}

bool http_path_is_under(struct span path, struct span prefix)
{
	return http_path_matches(path, (struct http_path_rule){.path = prefix});
}
