/* Tests a whole route, where choice.h considers one request. Thread-safe. */
#ifndef RUNTIME_FORWARDING_COVER_H
#define RUNTIME_FORWARDING_COVER_H

#include "runtime/snapshot.h"

/* Tests whether other nodes can now serve the requests that arrive at a VIP for one of this node's HTTP
 * routes. This holds for a listener that accepts no VIP. */
bool forwarding_covers(
	const struct snapshot *v, const struct config_listener *l, const struct config_route *r);

#endif
