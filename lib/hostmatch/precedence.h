/* Orders HTTP routes of equal priority: first by host, then within one host. The daemon sorts its
 * routes with this code, and importers use it to predict the daemon's choice. */
#ifndef HOSTMATCH_PRECEDENCE_H
#define HOSTMATCH_PRECEDENCE_H

#include <stdbool.h>

/* Tests whether every name that matches the normalized pattern `b` also matches `a`. "" matches all
 * names. If the two differ, hostmatch_find() prefers `b`. */
bool precedence_host_covers(const char *a, const char *b);

/* How widely a route's path matches. */
enum precedence_reach { REACH_EXACT, REACH_SEGMENTS, REACH_PREFIX, REACH_COUNT };

struct precedence {
	const char *path;
	enum precedence_reach reach;
	bool has_match;
};

/* Orders two routes of one host: longer path, narrower reach, then the one with a `match`. Returns
 * a negative number if `a` wins, and 0 if the order in the file decides. */
int precedence_compare(struct precedence a, struct precedence b);

#endif
