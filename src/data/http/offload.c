#include "data/http/offload.h"

#include "config/routing/offload.h"
#include "data/http/origin.h"

bool http_offload_enter(struct http_exchange *x, const struct config_route *r, struct span bytes)
{
	const struct generation *g = http_exchange_generation(x);
	struct addr local = x->conn->local; /* of the sender, for a forwarded request */

	if (http_exchange_listener(x)->tls || !http_origin_is_trusted(x) ||
		!config_route_offloads(r, x->request.authority) ||
		!http_origin_is_secure(x, bytes) ||
		(!x->conn->hop && !link_local(&x->conn->link, &local)))
		return false;
	for (uint16_t slot = 0; slot < g->n_listeners; slot++)
		if (config_serves_https_at(g->listeners[slot], &local)) {
			x->listener = slot;
			return true;
		}
	return false;
}
