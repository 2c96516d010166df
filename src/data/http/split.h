/* Chooses a backend of a route's weighted split. */
#ifndef DATA_HTTP_SPLIT_H
#define DATA_HTTP_SPLIT_H

#include "data/http/exchange.h"

/* Returns an index into the backends of the exchange's configuration. A valid sticky cookie
 * overrides the weights. A backend without a healthy server is chosen only as a last resort. */
int http_split_choose(struct http_exchange *x, struct config_split *split, struct span head);

/* Hashes the hash_key that chooses among a route's backends or copies. Returns 0 if the request's key is empty, or
 * if a backend has another algorithm. */
uint64_t http_route_key(struct http_exchange *x, const struct config_route *r, struct span head);

#endif
