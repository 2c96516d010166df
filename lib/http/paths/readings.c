#include "http/paths/readings.h"

#include "http/bytes.h"
#include "http/path.h"
#include "http/rewrite.h"

/* Each step rewrites the n bytes at p in place and returns the new length, which is at most n. */
enum step {
	DECODE_SLASH,
	DECODE_BACKSLASH,
	DECODE_DOT,
	DECODE_SEMICOLON,
	CONVERT_BACKSLASHES,
	STRIP_PARAMETERS,
	MERGE_SLASHES,
	RESOLVE_DOTS,
	DROP_AUTHORITY,
	STEPS,
};

static size_t decode_byte(uint8_t *p, size_t n, uint8_t byte)
{
	size_t to = 0;

	for (size_t at = 0; at < n; at++) {
		bool decodes = p[at] == '%' && http_path_escape(span_of(p, n), at) == byte;

		p[to++] = decodes ? byte : p[at];
		at += decodes ? 2 : 0;
	}
	return to;
}

static size_t convert_backslashes(uint8_t *p, size_t n)
{
	for (size_t at = 0; at < n; at++)
		if (p[at] == '\\')
			p[at] = '/';
	return n;
}

static size_t strip_parameters(uint8_t *p, size_t n)
{
	bool in_parameter = false;
	size_t to = 0;

	for (size_t at = 0; at < n; at++) {
		in_parameter = p[at] == ';' || (in_parameter && p[at] != '/');
		if (!in_parameter)
			p[to++] = p[at];
	}
	return to;
}

static size_t merge_slashes(uint8_t *p, size_t n)
{
	size_t to = 1;

	for (size_t at = 1; at < n; at++)
		if (p[at] != '/' || p[to - 1] != '/')
			p[to++] = p[at];
	return to;
}

/* Removes dot segments (RFC 3986 5.2.4). The output ends with '/' whenever a segment starts. */
static size_t resolve_dots(uint8_t *p, size_t n, bool *leaves_root)
{
	size_t to = 1;

	for (size_t at = 1; at < n;) {
		const uint8_t *slash = memchr(p + at, '/', n - at);
		struct span segment = span_of(p + at, (slash ? (size_t)(slash - p) : n) - at);
		size_t with_slash = segment.n + (slash != NULL);

		if (span_eq(segment, span_str(".."))) {
			*leaves_root |= to == 1;
			for (to -= to > 1; p[to - 1] != '/';)
				to--;
		} else if (!span_eq(segment, span_str("."))) {
			memmove(p + to, p + at, with_slash);
			to += with_slash;
		}
		at += with_slash;
	}
	return to;
}

static size_t drop_authority(uint8_t *p, size_t n)
{
	struct span rest = http_path_without_authority(span_of(p, n));

	memmove(p, rest.p, rest.n);
	return rest.n;
}

static size_t apply(struct http_readings *r, enum step step, uint8_t *p, size_t n)
{
	switch (step) {
	case DECODE_SLASH:
		return decode_byte(p, n, '/');
	case DECODE_BACKSLASH:
		return decode_byte(p, n, '\\');
	case DECODE_DOT:
		return decode_byte(p, n, '.');
	case DECODE_SEMICOLON:
		return decode_byte(p, n, ';');
	case CONVERT_BACKSLASHES:
		return convert_backslashes(p, n);
	case STRIP_PARAMETERS:
		return strip_parameters(p, n);
	case MERGE_SLASHES:
		return merge_slashes(p, n);
	case RESOLVE_DOTS:
		return resolve_dots(p, n, &r->leaves_root);
	case DROP_AUTHORITY:
		return drop_authority(p, n);
	case STEPS:
		break;
	}
	return n;
}

/* Adds the result of one step unless it is already listed. Returns false if there is no room. */
static bool add_result(struct http_readings *r, struct span from, enum step step)
{
	uint8_t *p = memcpy(r->_bytes + r->_used, from.p, from.n);
	struct span result = span_of(p, apply(r, step, p, from.n));

	for (size_t i = 0; i < r->n; i++)
		if (span_eq(r->paths[i], result))
			return true;
	if (r->n == HTTP_READINGS_MAX || r->_used + result.n > HTTP_READINGS_BYTES)
		return false;
	r->paths[r->n++] = result;
	r->_used += result.n;
	return true;
}

/* Decodes every escape that is not a separator, or only those of unreserved characters. */
static size_t decode_segments(uint8_t *p, size_t n, bool only_unreserved)
{
	size_t to = 0;

	for (size_t at = 0; at < n; at++) {
		int c = http_path_escape(span_of(p, n), at);
		bool decodes =
			c > 0 && c != '/' && c != '\\' &&
			(!only_unreserved || http_encode_byte((uint8_t)c, (uint8_t[3]){0}) == 1);

		p[to++] = decodes ? (uint8_t)c : p[at];
		at += decodes ? 2 : 0;
	}
	return to;
}

/* %00 ends the path for a server written in C, and IIS decodes %uXXXX. */
static bool has_unsafe_escape(struct span path)
{
	for (size_t at = 0; at < path.n; at++) {
		if (path.p[at] != '%')
			continue;
		if (http_path_escape(path, at) == 0)
			return true;
		if (path.n - at >= 6 && http_lower(path.p[at + 1]) == 'u' &&
			http_is_all(span_of(path.p + at + 2, 4), HTTP_BYTE_HEX))
			return true;
	}
	return false;
}

static bool list(struct span path, bool stays_encoded, struct http_readings *ret)
{
	if (path.n > HTTP_HEAD_MAX || has_unsafe_escape(path))
		return false;
	ret->paths[0] = span_of(memcpy(ret->_bytes, path.p, path.n), path.n);
	ret->n = 1;
	ret->_used = path.n;
	ret->leaves_root = false;
	for (size_t i = 0; i < ret->n; i++)
		for (unsigned step = 0; step < STEPS; step++)
			if (!add_result(ret, ret->paths[i], (enum step)step))
				return false;
	for (size_t i = 0; i < ret->n; i++) {
		struct span *reading = &ret->paths[i];

		reading->n = decode_segments(
			ret->_bytes + (reading->p - ret->_bytes), reading->n, stays_encoded);
	}
	return true;
}

bool http_readings_list(struct span path, struct http_readings *ret)
{
	return list(path, false, ret);
}

bool http_readings_list_encoded(struct span path, struct http_readings *ret)
{
	return list(path, true, ret);
}
