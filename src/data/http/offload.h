/* Serves requests whose TLS has ended at a trusted proxy, in place of an endless redirect to HTTPS. */
#ifndef DATA_HTTP_OFFLOAD_H
#define DATA_HTTP_OFFLOAD_H

#include "data/http/exchange.h"

/* If the route's redirect would lead to the URL that the client has asked the proxy for, moves the request
 * to the TLS listener that serves that URL on the same address, and returns true. The caller must
 * then apply that listener's access rules, and route the request again. */
bool http_offload_enter(struct http_exchange *x, const struct config_route *r, struct span bytes);

#endif
