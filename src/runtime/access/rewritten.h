/* Gives a rewritten request the rules of the route that its new path belongs to. Thread-safe. */
#ifndef RUNTIME_ACCESS_REWRITTEN_H
#define RUNTIME_ACCESS_REWRITTEN_H

#include "runtime/access/added.h"

/* Tests whether requests of a route, which may be ROUTE_NONE, need the check after this group. */
bool rewritten_needs_check(
	const struct config_listener *l, int route, const struct config_middleware *group);

/* Lists the rules and limits that a client would meet by requesting in->request->path, the rewritten path, from the
 * servers of `route`. `missed_regexes` counts the rewrites whose `regex` has not matched since the last one that did.
 * It changes *in. */
void rewritten_find_rules(const struct config_listener *l, int route, unsigned missed_regexes,
	struct match_input *in, struct added_rules *ret);

/* Appends them for a request that has not been rewritten yet, for reports. */
void rewritten_predict(struct arena *arena, const struct config_listener *l, int route,
	const struct match_input *in, struct added_rules *to);

/* Writes the path that a client would request from `route` to reach a rewritten one. */
void rewritten_put_alias(
	struct wire_writer *w, const struct config_listener *l, int route, struct span path);

#endif
