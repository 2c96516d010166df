/* The routing table as JSON, for `show routes json` and the API. It omits header values, bodies and other
 * settings that may be secret. */
#ifndef CONTROL_MONITORING_STATS_ROUTES_H
#define CONTROL_MONITORING_STATS_ROUTES_H

#include "config/config.h"
#include "textbuf/textbuf.h"

/* A path from an environment variable may be a secret. */
static inline const char *routes_shown_path(const struct config_route *r)
{
	return r->private_path && r->path[0] ? "/(hidden)" : r->path ? r->path : "";
}

/* A zeroed cursor is at the start. */
struct routes_cursor {
	size_t listener, row;
	bool begun;
};

/* Appends at most one route, and returns false after the end of the array. A reload between calls
 * is safe, but may skip or repeat routes. */
bool routes_next(const struct config *c, struct routes_cursor *at, struct textbuf *out);

#endif
