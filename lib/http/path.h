/*
 * Normalizes paths for routing: decodes percent-escapes, resolves "." and "..", merges slashes (RFC
 * 3986 6.2.2), and reads an encoded '\' as '/'. Route paths are normalized too, so that no other
 * spelling bypasses a route's rules. The path is forwarded as sent, so one that servers interpret
 * differently has no normal form (see paths/readings.h).
 *
 * Servlet containers drop a segment's ";parameters", and other servers do not. The normal form
 * keeps them, and matching skips them unless the route's path has them. Pure; any thread.
 */
#ifndef HTTP_PATH_H
#define HTTP_PATH_H

#include "base/span.h"

enum { HTTP_PATH_BAD = -1 };

/* Tests quickly that a path is in normal form and has only one reading. */
bool http_path_is_plain(struct span path);

/* Returns the byte that the %XX escape at offset `at` encodes, or HTTP_PATH_BAD if there is none. */
int http_path_escape(struct span path, size_t at);

/* Returns "/b" for "//a/b", in which a URL parser takes "a" for a host (RFC 3986 4.2). Returns
 * any other path unchanged. */
struct span http_path_without_authority(struct span path);

/*
 * Writes the normal form, at most path.n bytes, and returns its length. Returns HTTP_PATH_BAD if
 * the path:
 *  - leaves the root, or contains a NUL, a '\' or an invalid escape;
 *  - combines ".." with an empty segment or an encoded '/';
 *  - has a ';' after ".", ".." or an empty segment, or before an encoded '/'.
 */
int http_path_normalize(struct span path, uint8_t *out);

/* Returns whether the path equals the normalized path `whole`. */
bool http_path_is(struct span path, struct span whole);

/* Match a normalized prefix. Only http_path_is_under() requires it to end at a segment boundary. */
bool http_path_is_under(struct span path, struct span prefix);
bool http_path_begins(struct span path, struct span prefix);

/* A route's normalized path, in which "" stands for the root. */
struct http_path_rule {
	struct span path;
	bool exact, all_endings;
	bool any_case; /* of ASCII letters */
};

bool http_path_matches(struct span path, struct http_path_rule rule);

#endif
