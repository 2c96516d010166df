/* A route's `nodes`. On every other node, its backends are loaded without servers, so that nothing there can
 * connect to a copy of the application. A container's label removes only servers that no other route needs. */
#ifndef CONFIG_ROUTING_NODES_H
#define CONFIG_ROUTING_NODES_H

#include "config/config.h"

struct config_reader;
struct config_setting_t;

/* Checks `nodes` and `spread`, and removes the servers. Call it after everything that must be equal on all nodes
 * has been derived from them, and once the listeners and routes have their final place. */
void config_apply_nodes(struct config_reader *r, const struct config_setting_t *root);

/* Tests whether the key applies: an entry of `paths` may inherit it and have no servers. `r` may be NULL. */
static inline bool config_route_has_nodes(const struct config_route *r)
{
	return r && r->n_nodes > 0 && (config_route_can_be_forwarded(r) || r->awaited_backend > 0);
}

/* The same for `spread`. */
static inline bool config_route_spreads(const struct config_route *r)
{
	return r && r->spread && config_route_can_be_forwarded(r) && !r->closed;
}

/* Tests whether the route has `nodes` without this name. `r` may be NULL. */
bool config_route_leaves_out(const struct config_route *r, const char *node);

/* Returns which setting keeps a route's requests from being forwarded, or NULL. */
const char *config_why_not_forwarded(
	const struct config *c, const struct config_listener *l, const struct config_route *r);

#endif
