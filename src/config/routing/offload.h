/* A trusted proxy can send an HTTPS request to a plain listener. The request then moves to a TLS listener,
 * in place of being redirected there. Pure; any thread. */
#ifndef CONFIG_ROUTING_OFFLOAD_H
#define CONFIG_ROUTING_OFFLOAD_H

#include "config/config.h"

/* Tests whether `l`, which may be NULL, takes such a request that arrived at the address `local`. */
bool config_serves_https_at(const struct config_listener *l, const struct addr *local);

/* Tests whether such requests can move from `plain` to `l`, and keep the proxy's address as their client's. */
bool config_offloads_as_proxy(const struct config_listener *plain, const struct config_listener *l);

/* Tests whether the route lets such a request for `host` move. */
bool config_route_offloads(const struct config_route *r, struct span host);

#endif
