/* Keeps clients with a public address from the status server (config/access/status_routes.h). */
#ifndef DATA_HTTP_ACCESS_STATUS_ROUTE_H
#define DATA_HTTP_ACCESS_STATUS_ROUTE_H

#include "data/http/exchange.h"

/* The x->why of a refused request. */
extern const char http_status_route_refusal[];

/* Returns false after refusing the request. Must run after the middleware, which can rewrite the path. `head`
 * starts with the request head. */
bool http_status_route_admit(
	struct http_exchange *x, const struct config_route *r, struct span head);

#endif
