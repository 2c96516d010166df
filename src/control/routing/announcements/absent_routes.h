/* Asks the routing code which requests the routers of absent containers get, so that the reports agree with
 * what visitors see. Control thread. */
#ifndef CONTROL_ROUTING_ANNOUNCEMENTS_ABSENT_ROUTES_H
#define CONTROL_ROUTING_ANNOUNCEMENTS_ABSENT_ROUTES_H

#include "config/config.h"

struct snapshot;

/* A GET without headers. */
struct absent_routes_request {
	const struct snapshot *snapshot; /* of the listener's configuration, or NULL */
	const struct config_listener *listener;
	const char *host, *path;
	const char *match_text; /* a condition that it meets nevertheless; may be NULL */
};

/* Returns the request's route. Returns NULL if it has none, or if a member stands in for an absent container. */
const struct config_route *absent_routes_find(const struct absent_routes_request *request);

/* Requests that a route of this node would serve, but for the access rules of an absent container. The strings
 * belong to the snapshot. */
struct absent_route {
	const char *host, *path; /* the host is "" for a router without one */
	const char *container,
		*node; /* a container of this node, or else the member that has one */
	bool is_named; /* the other route has this very host, and not only a wildcard or none */
	bool is_conditional; /* only the requests that meet the router's condition are barred */
};

typedef void absent_route_cb(void *arg, const struct absent_route *b);

void absent_routes_each(const struct snapshot *v, absent_route_cb *visit, void *arg);

#endif
