/*
 * Lists the paths that a request's path may be another spelling of. Express ignores letter case and a final slash,
 * Rails serves /admin.json and Apache /admin.php for /admin, and Symfony serves /index.php/admin.
 *
 * The spellings of a path are endless, so the caller names a rule's path, and gets only those that begin with it.
 * Unlike readings (readings.h), these are different paths for most servers. Pure, no allocation; any thread.
 */
#ifndef HTTP_PATHS_SPELLINGS_H
#define HTTP_PATHS_SPELLINGS_H

#include "base/span.h"

/* Set the public members, and leave the rest zero. Both paths are normalized. */
struct http_spellings {
	struct span path, rule;
	bool has_scripts; /* extensions and /index.php count too */
	bool is_pattern; /* `rule` is only the start of an expression, so the rest is tried in lower case too */
	unsigned _tried;
	struct span _rest, _short_rest;
};

/* Writes the next path that differs from s->path. `out` has room for path.n + rule.n bytes. */
bool http_spellings_next(struct http_spellings *s, uint8_t *out, struct span *ret);

/* Returns what all spellings of a path have in common, for an index. A path has spellings for a rule only if the
 * rule's key is a prefix of the path's. */
enum { HTTP_SPELLINGS_KEY_MAX = 63 };
struct span http_spellings_key(struct span path, uint8_t out[HTTP_SPELLINGS_KEY_MAX]);

#endif
