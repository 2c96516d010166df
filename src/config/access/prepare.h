/* Lists the rules of all routes and listeners, and builds the tables that the checks search. */
#ifndef CONFIG_ACCESS_PREPARE_H
#define CONFIG_ACCESS_PREPARE_H

#include "config/config.h"
#include "config/reader/index.h"
#include "config/reader/reader.h"
#include "hostmatch/announced_route.h"

/* The derived data of one listener. */
struct listener_access {
	/* The listener's rules: all, those without its limit of connections, and those of its middleware. */
	struct access_list all, announced, of_requests;
	const struct config_index *conditions; /* see config_route_with_condition() */
	const struct protected_routes *claims; /* of the whole file; NULL without discovery */
	const struct server_set
		*servers; /* by backend, including those that `nodes` keeps elsewhere */
	const struct protected_paths *paths;
	const struct rewrites *rewrites; /* NULL: no rewritten path can reach a rule */
};

/* Finds a route, on any listener, with the condition of an announced one. For a private condition, host
 * and path must be equal too. Returns NULL if there is none. */
const struct config_route *config_route_with_condition(
	const struct config_listener *l, const struct announced_route *entry);

/* Call this once all routes have been read without errors, including the discovered ones. */
void access_prepare(struct config_reader *r);

#endif
