/* Decides whether a site keeps the rules of a container's router that it replaces
 * (doc/internals/access-rules.md#sites-and-labels). Thread-safe. */
#ifndef RUNTIME_ACCESS_ROUTERS_H
#define RUNTIME_ACCESS_ROUTERS_H

#include "config/config.h"
#include "runtime/match.h"

/* Tests whether a site is for all of a router's requests, and not an exception for some. */
bool access_covers_router(const struct config_route *site, const struct config_route *router);

/* Tests whether the file's route `own` keeps the rules of a router from which it takes a request. */
bool access_keeps_router(const struct config_route *own, const struct config_route *router,
	const struct match_input *in);

/* Returns the router that the labels alone have for a normalized path, or NULL. Sets *has_failed if a regular
 * expression exceeds its limit. */
const struct config_route *access_find_router(
	struct match_input *in, struct span path, bool *has_failed);

/* Tests whether both routes have `files`, and `inner` has a directory that `outer` has under the same URL. */
bool access_is_subfolder(const struct config_route *inner, const struct config_route *outer);

/* Tests whether two routes of in->listener have a server in common, now or by their configuration. A subfolder
 * counts as such. */
bool access_share_servers(
	const struct config_route *a, const struct config_route *b, const struct match_input *in);

#endif
