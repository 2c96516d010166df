/* Finds rewrites that lead into a protected path. A rewritten request is not routed again. */
#ifndef CONFIG_ROUTING_REWRITES_H
#define CONFIG_ROUTING_REWRITES_H

#include "config/config.h"
#include "config/reader/keys.h"

/* Warns once for each route whose rewritten requests can evade the guard of another route. */
void config_check_rewrites(
	struct config_reader *r, const config_setting_t *routes, const struct config_listener *l);

#endif
