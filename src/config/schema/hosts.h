/* Builds an HTTP listener's routing table. Each host pattern gets its routes and a link to the next
 * less specific pattern. The routes are sorted by priority, then by precedence_compare(). */
#ifndef CONFIG_SCHEMA_HOSTS_H
#define CONFIG_SCHEMA_HOSTS_H

#include "config/config.h"
#include "config/reader/keys.h"
#include "hostmatch/precedence.h"

static inline enum precedence_reach config_route_reach(const struct config_route *r)
{
	return r->exact			      ? REACH_EXACT
	       : r->all_endings && r->path[0] ? REACH_PREFIX
					      : REACH_SEGMENTS;
}

/* Orders two routes of one list that have the same host and priority. A negative result means that x wins. */
int config_route_compare(const struct config_route *x, const struct config_route *y);

/* Builds the table and reports duplicate routes. l->routes was read from `routes`; any routes
 * beyond that list come from discovery. */
void config_build_hosts(
	struct config_reader *r, const config_setting_t *routes, struct config_listener *l);

#endif
