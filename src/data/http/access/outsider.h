/* Finds and reports the visitors from the internet that an unlisted proxy passes on (runtime/unlisted_proxy.h).
 * `head` starts with the request head. */
#ifndef DATA_HTTP_ACCESS_OUTSIDER_H
#define DATA_HTTP_ACCESS_OUTSIDER_H

#include "data/http/exchange.h"

struct addr_set;

/* Tests whether x->client is private, and its forwarding headers name a public address. */
bool http_outsider_is_named(const struct http_exchange *x, struct span head);

/* Tells the control thread if such a visitor has got in by the proxy's address. `allow` is the list that has admitted
 * the request, or NULL for a route's condition. */
void http_outsider_report(struct http_exchange *x, struct span head, const struct addr_set *allow);

#endif
