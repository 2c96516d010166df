/* Keeps a rewritten request from reaching what the guard of another route protects. Thread-safe. */
#ifndef RUNTIME_ACCESS_REWRITTEN_H
#define RUNTIME_ACCESS_REWRITTEN_H

#include "config/config.h"
#include "runtime/match.h"

/* Tests whether requests of a route, which may be ROUTE_NONE, need the check after this group. */
bool rewritten_needs_check(
	const struct config_listener *l, int route, const struct config_middleware *group);

enum { REWRITTEN_LIMITS_MAX = 8 };

/* The routes whose limits apply to a rewritten request. An ambiguous path can have several. */
struct rewritten_limits {
	int routes[REWRITTEN_LIMITS_MAX];
	size_t n;
};

/* Tests whether the servers of `route` could read in->request->path, the rewritten path, as one for
 * which the client would have to pass another route's access control. If not, fills *ret.
 * `missed_regexes` counts the rewrites whose `regex` has not matched since the last one that did. */
bool rewritten_evades_rule(const struct config_listener *l, int route, unsigned missed_regexes,
	struct match_input *in, struct rewritten_limits *ret);

#endif
