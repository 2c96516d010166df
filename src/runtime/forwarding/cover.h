/* Tests a whole route, where choice.h considers one request. Thread-safe. */
#ifndef RUNTIME_FORWARDING_COVER_H
#define RUNTIME_FORWARDING_COVER_H

#include "runtime/forwarding/table.h"

/* Tests whether other nodes can now serve the requests that arrive at a VIP for one of this node's HTTP
 * routes. This holds for a listener that accepts no VIP. */
bool forwarding_covers(
	const struct snapshot *v, const struct config_listener *l, const struct config_route *r);

/* Finds another node's listener that can now serve a typical client of a route, for one of the route's
 * host patterns. Of several, returns the first in the circular order of node ids that begins at `from`.
 * Returns NULL if there is none. */
const struct forwarding_listener *forwarding_stand_in(const struct snapshot *v,
	const struct config_listener *l, const struct config_route *r, const char *pattern,
	uint64_t from);

/* Tests whether the node should announce a route as unusable because its servers are ejected. */
bool forwarding_steps_aside(const struct snapshot *v, const struct config_listener *l,
	const struct config_route *r, const char *pattern);

#endif
