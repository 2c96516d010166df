/* Widens a protected route to all letter cases of its paths, because many servers ignore case. */
#ifndef CONFIG_ROUTING_ANY_CASE_H
#define CONFIG_ROUTING_ANY_CASE_H

#include "config/config.h"
#include "config/reader/reader.h"

/* Covers `path`, `path_prefix` and the literal paths that `match` requires. `s` is the route's group. */
void config_route_ignore_case(
	struct config_reader *r, const config_setting_t *s, struct config_route *route);

#endif
