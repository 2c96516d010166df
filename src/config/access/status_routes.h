/* The default for a route to this node's status server, by `status_page` or by the address of a server: without an
 * access rule or `public`, it admits only private addresses. The default is not among the route's rules, because
 * nodes compare those, and the same server can be an application on another node. Any thread. */
#ifndef CONFIG_ACCESS_STATUS_ROUTES_H
#define CONFIG_ACCESS_STATUS_ROUTES_H

#include "config/config.h"

/* Sets has_private_status in all routes, while the configuration loads. */
void status_routes_mark(struct config *c, struct arena *scratch);

/* Tests whether the default applies to the route's requests for a normalized host. */
bool status_routes_lacks_rule(
	const struct config_listener *l, const struct config_route *r, struct span host);

/* Tests whether the default leaves a page open. `path` is exactly what the status server gets. */
bool status_routes_is_open_page(struct span path);

/* Like status_routes_lacks_rule(), for reports: it is false for a route that leads only to the open pages. */
bool status_routes_needs_address(
	const struct config_listener *l, const struct config_route *r, struct span host);

#endif
