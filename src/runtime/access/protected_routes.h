/* Applies config/access/protected_routes.h to this node's discovered routes. Thread-safe. */
#ifndef RUNTIME_ACCESS_PROTECTED_ROUTES_H
#define RUNTIME_ACCESS_PROTECTED_ROUTES_H

#include "config/access/protected_routes.h"
#include "runtime/match.h"

/* Tests quickly whether any request for in->host may be protected from discovered routes. */
bool access_protects_host(const struct config_listener *l, const struct match_input *in);

/* Tests whether the route redirects every request to HTTPS, so that none reaches its container. */
bool access_only_redirects(const struct config_listener *l, const struct config_route *route);

/* Tests whether a discovered route must not take the request, for one reading of its path. */
bool access_protects_request(const struct config_listener *l, const struct config_route *route,
	struct match_input *in, struct span path);

/* Tests whether a discovered route must not even take its own host and path, and then fills *ret.
 * `members` are the claims of the other nodes, and may be NULL. */
bool access_protects_route(const struct config_listener *l, const struct config_route *route,
	const struct snapshot *v, const struct protected_routes *members,
	struct protecting_route *ret);

#endif
