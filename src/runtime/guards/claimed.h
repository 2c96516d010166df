/* Applies config/protection/claims.h to this node's discovered routes. Thread-safe. */
#ifndef RUNTIME_GUARDS_CLAIMED_H
#define RUNTIME_GUARDS_CLAIMED_H

#include "config/protection/claims.h"
#include "runtime/match.h"

/* Tests quickly whether any request for in->host may be protected from discovered routes. */
bool claimed_host(const struct config_listener *l, const struct match_input *in);

/* Tests whether the route redirects every request to HTTPS, so that none reaches its container. */
bool claimed_only_redirects(const struct config_listener *l, const struct config_route *route);

/* Tests whether a discovered route must not take the request, for one reading of its path. */
bool claimed_request(const struct config_listener *l, const struct config_route *route,
	struct match_input *in, struct span path);

/* Tests whether a discovered route must not even take its own host and path, and then fills *ret.
 * `members` are the claims of the other nodes, and may be NULL. */
bool claimed_route(const struct config_listener *l, const struct config_route *route,
	const struct snapshot *v, const struct claims *members, struct claim *ret);

#endif
