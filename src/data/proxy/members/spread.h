/* Balances the requests of a route with `spread` over the nodes (doc/internals/forwarding.md#spreading).
 *
 * A request for another node still passes this node's middleware, so that the limits count here. It is then
 * forwarded as it was received. The member applies the access rules again, and skips the counters. If the member
 * does not serve the request, it is routed again without that member. */
#ifndef DATA_PROXY_MEMBERS_SPREAD_H
#define DATA_PROXY_MEMBERS_SPREAD_H

#include "data/proxy/proxy.h"

/* Chooses a node that has not been tried, and sets x->spread.to if it is another one. Returns false if the request
 * follows the rules of a route without `spread`. `is_usable` tells whether those let this node's servers get it. */
bool spread_choose(struct http_exchange *x, struct match_input *in, int route, bool is_usable,
	const uint64_t *tried, size_t n_tried);

/* Implements http->spread. The proxy's driver then calls spread_send(). */
void spread_begin(struct http_exchange *x);

/* Starts the hop. Routes the request again if its member has gone while the middleware waited. */
enum http_proxy_state spread_send(struct http_exchange *x);

/* Ends the middleware of a request that its member has not served, so that it can be routed again. */
void spread_take_back(struct http_exchange *x);

#endif
