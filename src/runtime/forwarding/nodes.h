/* A route's `nodes` in the announcements, where a list is a hash of each name. Thread-safe. */
#ifndef RUNTIME_FORWARDING_NODES_H
#define RUNTIME_FORWARDING_NODES_H

#include "config/routing/nodes.h"
#include "hostmatch/announced_route.h"
#include "runtime/forwarding/reach.h"

/* Encodes the list for announced_route.extra. The result is empty without one. `r` may be NULL. */
struct span forwarding_encode_nodes(const struct config_route *r, uint8_t buf[UINT8_MAX]);

bool forwarding_has_nodes(const struct announced_route *r);

/* Tests whether the route has a list without this name. `r` may be NULL. */
bool forwarding_leaves_out(const struct announced_route *r, const char *node);

/* Like forwarding_reach(), for a listener that has this node's route `r`. A node that the route lists needs
 * no common VIP, balancer or public port, because this node's own file sends the clients there. */
enum forwarding_reach forwarding_reach_route(const struct forwarding *f,
	const struct forwarding_arrival *a, const struct forwarding_listener *to, struct span host,
	const struct config_route *r);

#endif
