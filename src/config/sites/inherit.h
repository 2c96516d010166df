/* Gives the entries of `paths` their site's middleware (doc/routing.md#what-an-entry-inherits). */
#ifndef CONFIG_SITES_INHERIT_H
#define CONFIG_SITES_INHERIT_H

#include "config/config.h"
#include "config/reader/reader.h"

/* Completes `routes`, the listener's l->n_routes, which were read from `list` without errors. */
void config_inherit_from_sites(struct config_reader *r, const config_setting_t *list,
	const struct config_listener *l, struct config_route *routes);

#endif
