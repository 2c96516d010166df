/* Asks the routing code which requests the routers of absent containers get, so that the reports agree with
 * what visitors see. Control thread. */
#ifndef CONTROL_ROUTING_ANNOUNCEMENTS_BARRED_H
#define CONTROL_ROUTING_ANNOUNCEMENTS_BARRED_H

#include "config/config.h"

struct snapshot;

/* A GET without headers. */
struct barred_request {
	const struct snapshot *snapshot; /* of the listener's configuration, or NULL */
	const struct config_listener *listener;
	const char *host, *path;
	const char *match_text; /* a condition that it meets nevertheless; may be NULL */
};

/* Returns the request's route. Returns NULL if it has none, or if a member stands in for an absent container. */
const struct config_route *barred_route_of(const struct barred_request *request);

/* Requests that a route of this node would serve, but for the access rules of an absent container. The strings
 * belong to the snapshot. */
struct barred {
	const char *host, *path; /* the host is "" for a router without one */
	const char *container,
		*node; /* a container of this node, or else the member that has one */
	bool is_named; /* the other route has this very host, and not only a wildcard or none */
	bool is_conditional; /* only the requests that meet the router's condition are barred */
};

typedef void barred_cb(void *arg, const struct barred *b);

void barred_each(const struct snapshot *v, barred_cb *visit, void *arg);

#endif
