/* Finds the route and the backend of one of this node's failures in the running configuration. */
#ifndef CONTROL_MONITORING_FAILURES_ROUTE_H
#define CONTROL_MONITORING_FAILURES_ROUTE_H

#include "control/backends/servers/servers.h"
#include "runtime/failure.h"

/* Returns the HTTP route, and sets its listener. May return NULL. */
const struct config_route *failure_route(const struct config *c, const struct failure *f,
	const struct config_listener **ret_listener);

/* Returns the backend that had the failed request, or that would have had it. May return NULL. */
const struct backend *failure_backend(
	const struct config *c, const struct servers *servers, const struct failure *f);

#endif
