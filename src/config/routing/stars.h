/* Gives a path that ends with a slash and a star the meaning of the path without them
 * (doc/reference/routing.md#a-star-in-a-path). Up to 0.6.0, every star was literal. It stays so, with a
 * warning, where the route would open what the file protects, or where the file would no longer load.
 *
 * Only the routes change. The parsed tree keeps the star, and so do default names, digests and
 * --print-config. */
#ifndef CONFIG_ROUTING_STARS_H
#define CONFIG_ROUTING_STARS_H

#include "config/config.h"
#include "config/reader/reader.h"

/* `routes` are the listener's l->n_routes, which were read from `list` without errors. Call this before
 * they inherit from their sites. */
void config_resolve_stars(struct config_reader *r, const config_setting_t *list,
	const struct config_listener *l, struct config_route *routes);

#endif
