/* Keeps a rewritten request from reaching what the rule of another route protects. Thread-safe. */
#ifndef RUNTIME_ACCESS_REWRITTEN_H
#define RUNTIME_ACCESS_REWRITTEN_H

#include "runtime/access/added.h"

/* Tests whether requests of a route, which may be ROUTE_NONE, need the check after this group. */
bool rewritten_needs_check(
	const struct config_listener *l, int route, const struct config_middleware *group);

/* Tests whether the servers of `route` could read in->request->path, the rewritten path, as one for
 * which the client would have to pass another route's access control. If not, *ret has that
 * route's limits, and the rules of the paths that the rewritten one spells in another way.
 * `missed_regexes` counts the rewrites whose `regex` has not matched since the last one that did. */
bool rewritten_evades_rule(const struct config_listener *l, int route, unsigned missed_regexes,
	struct match_input *in, struct added_rules *ret);

/* Does the same for a request that has not been rewritten yet, for reports. */
bool rewritten_predict(struct arena *arena, const struct config_listener *l, int route,
	const struct match_input *in, struct added_rules *ret);

#endif
