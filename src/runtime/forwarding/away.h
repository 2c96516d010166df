/* Applies runtime/access/stand_in.h across nodes. The routes of absent containers own no request. They only
 * bar the routes that would skip their access rules. Thread-safe. */
#ifndef RUNTIME_FORWARDING_AWAY_H
#define RUNTIME_FORWARDING_AWAY_H

#include "runtime/forwarding/owner.h"

/* Tests whether a member's absent route keeps its requests for `host` from one of this node's routes.
 * `v` may be NULL. */
bool forwarding_away_bars_own(const struct announced_route *away, const struct config_listener *l,
	const struct config_route *own, struct span host, const struct snapshot *v);

/* Tests whether an absent route of any node keeps the request from a route of the listener `of`: &s->own, or
 * a member's. With NULL, it tests whether a member has an absent route that names the host. */
bool forwarding_away_bars(const struct forwarding_search *s, const struct forwarding_listener *of,
	const struct announced_route *route);

#endif
