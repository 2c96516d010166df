/* Routes SNI names with regard to `local_hosts`: the hosts of the inner HTTPS listener compete with
 * the names of the passthrough routes. Thread-safe. */
#ifndef RUNTIME_LOCAL_HOSTS_H
#define RUNTIME_LOCAL_HOSTS_H

#include "runtime/route.h"

struct snapshot;

/* Tests whether the inner listener takes a normalized name from `route`, which may be ROUTE_NONE. Without
 * a snapshot, the hosts of other nodes and of restarting containers do not count. */
bool local_hosts_take(
	const struct snapshot *v, const struct config_listener *l, int route, struct span normal);

/* Does what route_normal() does, and sends the inner listener's hosts to default_backend. A route with
 * `allow` or `deny` stays in *ret_route, so that its lists apply to those hosts too. */
static inline int local_hosts_route(const struct snapshot *v, const struct config_listener *l,
	struct span normal, struct span alpn, int *ret_route)
{
	int backend = route_normal(l, normal, alpn, ret_route);

	if (!l->inner || *ret_route == ROUTE_NONE || !local_hosts_take(v, l, *ret_route, normal))
		return backend;
	if (l->routes[*ret_route].n_allow + l->routes[*ret_route].n_deny == 0)
		*ret_route = ROUTE_NONE;
	return l->default_backend;
}

#endif
