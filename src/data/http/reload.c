#include "data/http/reload.h"

#include "data/http/chain.h"
#include "runtime/route.h"

/* Returns the request's listener in `g`, or NULL. A trusted proxy's request can have another listener
 * than its connection, and needs both. */
static const struct config_listener *listener_in(
	const struct generation *g, const struct http_exchange *x)
{
	return generation_listener(g, x->conn->listener) ? generation_listener(g, x->listener)
							 : NULL;
}

/* Moves a request whose response has begun. No retry, parked attempt or response hook is left then. */
static void move(struct http_exchange *x, int route)
{
	if (x->status == 0 || (x->chain && !http_chain_detach(x)))
		return;
	x->route = (int16_t)route;
	pins_renew(&x->conn->loop->pins, &x->pin);
}

bool http_reload_exchange(struct http_exchange *x)
{
	const struct generation *own = http_exchange_generation(x), *g = loop_newest(x->conn->loop);
	const struct config_listener *l = listener_in(g, x);
	int route;

	if (own == g || (x->phase != HTTP_PHASE_EXCHANGE && x->phase != HTTP_PHASE_TUNNEL))
		return true;
	if (l && x->route == ROUTE_NONE) /* another member serves it */
		move(x, ROUTE_NONE);
	if (!assignment_has_backend(&x->assigned))
		return true;
	route = route_successor(
		g, l, &http_exchange_listener(x)->routes[x->route], x->assigned.backend);
	if (route >= 0)
		move(x, route);
	return route != ROUTE_NONE ||
	       own->backends[x->assigned.backend]->on_removed != ON_GONE_CLOSE;
}
