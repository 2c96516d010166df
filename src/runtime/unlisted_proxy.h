/* Recognizes a tunnel or proxy with a private address that trusted_proxies does not list, so that its visitors from
 * the internet do not count as the LAN. Anyone can send a forwarding header, so it is only ever a reason to ask for
 * more, and the address in it selects no route. Thread-safe. */
#ifndef RUNTIME_UNLISTED_PROXY_H
#define RUNTIME_UNLISTED_PROXY_H

#include "runtime/match.h"

/* Parses one element of a header that lists addresses, such as X-Forwarded-For or Forwarded. */
bool unlisted_proxy_parse_hop(const struct http_field *field, struct span entry, struct addr *ret);

/* Tests whether the client has a private address, and X-Forwarded-For, Forwarded or X-Real-IP names a public one, which
 * it stores. It reads only the client, the peer, the listener and the head. */
bool unlisted_proxy_names_outsider(const struct match_input *in, struct addr *ret);

/* Returns a route's index, ROUTE_NONE or an error, as in runtime/route.h. */
typedef int unlisted_proxy_router_cb(
	const struct config_listener *l, struct match_input *in, struct span path);

int unlisted_proxy_restore_login(
	struct match_input *in, struct span path, int route, unlisted_proxy_router_cb *router);

/* Calls `router`. If only the proxy's address lets an outsider skip a login, it returns the route with that login
 * instead, or ROUTE_BAD_PATH if that route leads elsewhere. It then sets in->has_lost_exemption. */
static inline int unlisted_proxy_route(const struct config_listener *l, struct match_input *in,
	struct span path, unlisted_proxy_router_cb *router)
{
	int route = router(l, in, path);

	if (!in->is_in_network || route < 0)
		return route;
	in->listener = l;
	return unlisted_proxy_restore_login(in, path, route, router);
}

#endif
