/* Lists the ways in which servers may read a request path.
 *
 * Servers disagree on whether %2F and '\' separate segments, whether ";parameters" count, whether
 * "//" is merged and whether ".." is resolved. A server and its application may also apply these
 * steps in any order. The readings of a path are the results of every sequence of such steps.
 * Pure, no allocation; any thread. */
#ifndef HTTP_PATHS_READINGS_H
#define HTTP_PATHS_READINGS_H

#include "http/head.h"

enum {
	HTTP_READINGS_MAX = 64,
	HTTP_READINGS_BYTES = 2 * HTTP_HEAD_MAX, /* of all readings together */
};

struct http_readings {
	struct span paths[HTTP_READINGS_MAX]; /* percent-decoded, except for %2F and %5C */
	size_t n;
	bool leaves_root; /* a ".." climbs above the root in some reading */
	size_t _used;
	uint8_t _bytes[HTTP_READINGS_BYTES + HTTP_HEAD_MAX];
};

/* Lists the readings of `path`, which starts with '/'. Returns false if they exceed the limits, or
 * if the path contains %00 or a %uXXXX escape. */
bool http_readings_list(struct span path, struct http_readings *ret);

/* Like http_readings_list(), but decodes only unreserved characters, to keep URLs valid. */
bool http_readings_list_encoded(struct span path, struct http_readings *ret);

#endif
