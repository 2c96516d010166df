/* A path that ends with a slash and a star means the path without them
 * (doc/internals/route-selection.md#a-star-in-a-path). Only the routes lose the star. The parsed tree keeps
 * it, and so do default names, digests and --print-config. */
#ifndef CONFIG_ROUTING_STARS_H
#define CONFIG_ROUTING_STARS_H

#include "config/config.h"
#include "config/reader/reader.h"

/* Returns the path without a final slash and star, or NULL unless that is its only star. */
const char *config_without_star(struct arena *a, const char *path);

/* Completes `routes`, which were read from `list` without errors and have not inherited from their sites. */
void config_resolve_stars(struct config_reader *r, const config_setting_t *list,
	struct config_route *routes, size_t n);

#endif
