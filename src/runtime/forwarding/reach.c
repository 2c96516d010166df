#include "runtime/forwarding/reach.h"

const struct forwarding_listener *forwarding_own_listener(
	const struct forwarding *f, const char *name)
{
	for (size_t i = 0; i < f->n_listeners; i++)
		if (f->listeners[i].node->is_self && strcmp(f->listeners[i].name, name) == 0)
			return &f->listeners[i];
	return NULL;
}

/* --- through a balancer --- */

static const struct forwarding_server *server_in(
	const struct forwarding_pool *pool, const struct forwarding_listener *l)
{
	for (size_t i = 0; pool && i < pool->n; i++)
		if (pool->servers[i].listener == l)
			return &pool->servers[i];
	return NULL;
}

static bool has_address(const struct forwarding_node *n, const struct addr *a)
{
	if (addr_is_loopback(a))
		return n->is_self || addr_is_loopback(&n->addr);
	return addr_ip_eq(a, &n->addr) || addr_ip_among(a, n->vips.all, n->vips.n) ||
	       addr_ip_among(a, n->addresses.all, n->addresses.n);
}

/* Tests whether the connection may have come through this listener of a balancer. One that accepts
 * PROXY headers passes on a destination that is not its own. */
static bool may_have_passed(
	const struct forwarding_front *front, const struct forwarding_arrival *a)
{
	if (!has_address(front->node, &a->peer) ||
		(a->is_relayed && !front->accepts_proxy &&
			!forwarding_binds_cover(front->binds, &a->destination)))
		return false;
	for (size_t i = 0; i < front->n_pools; i++)
		if ((a->is_relayed || !front->pools[i].sends_proxy) &&
			server_in(&front->pools[i], a->listener))
			return true;
	return false;
}

static const struct forwarding_front_route *route_for(
	const struct forwarding_front *front, bool has_tls, struct span name)
{
	int at = hostmatch_find(front->match, name);

	if (!has_tls)
		return &front->plain;
	return at == HOSTMATCH_NONE ? &front->fallback : &front->routes[at];
}

static enum forwarding_reach reach_through(const struct forwarding_front *front, struct span sni,
	const struct forwarding_listener *to, struct span host)
{
	const struct forwarding_front_route *r = route_for(front, to->has_tls, host);
	const struct forwarding_server *server = server_in(r->pool, to);

	/* The balancer has applied `allow` and `deny` only for the route of the SNI name.
	 * Forwarding to the host of another restricted route would bypass that route's lists. */
	if (front->is_opaque || !server ||
		(r->is_restricted && r->id != route_for(front, to->has_tls, sni)->id))
		return FORWARDING_UNREACHABLE;
	if (server->flags & PASSTHROUGH_READY)
		return FORWARDING_REACHABLE;
	return server->flags & PASSTHROUGH_DRAINED ? FORWARDING_DRAINED : FORWARDING_DISABLED;
}

bool forwarding_skips_balancer_lists(const struct forwarding *f, struct span sni, struct span host)
{
	for (const struct forwarding_front *front = f->fronts; front; front = front->next) {
		const struct forwarding_front_route *r = route_for(front, true, host);

		if (r->is_restricted && r->id != route_for(front, true, sni)->id)
			return true;
	}
	return false;
}

bool forwarding_is_behind_balancer(const struct forwarding *f, const struct forwarding_arrival *a)
{
	for (const struct forwarding_front *front = f->fronts; front; front = front->next)
		if (may_have_passed(front, a))
			return true;
	return false;
}

bool forwarding_is_marked(const struct forwarding *f, const struct forwarding_arrival *a,
	const struct forwarding_listener *l, struct span host, bool is_down)
{
	bool has_front = false;

	for (const struct forwarding_front *front = f->fronts; front; front = front->next) {
		const struct forwarding_server *server;

		if (!may_have_passed(front, a))
			continue;
		server = server_in(route_for(front, l->has_tls, host)->pool, l);
		if (!server || !(server->flags & PASSTHROUGH_DOWN) == is_down)
			return false;
		has_front = true;
	}
	return has_front;
}

bool forwarding_is_spread(
	const struct forwarding *f, const struct forwarding_listener *own, struct span name)
{
	bool has_balancer = false;

	for (const struct forwarding_front *front = f->fronts; front; front = front->next) {
		const struct forwarding_front_route *r = route_for(front, own->has_tls, name);

		if (!front->node->is_live || !server_in(r->pool, own))
			continue;
		if (!r->spreads)
			return false;
		has_balancer = true;
	}
	return has_balancer;
}

/* --- after a failover --- */

/* Finds out whether a failover would move this address and port from one listener to the other. */
static enum forwarding_reach reach_by_failover(const struct forwarding_listener *from,
	const struct forwarding_listener *to, const struct addr *a)
{
	if (forwarding_skips_lists(from, to) ||
		!addr_ip_among(a, from->node->vips.all, from->node->vips.n) ||
		!addr_ip_among(a, to->node->vips.all, to->node->vips.n) ||
		!forwarding_binds_cover(from->binds, a) || !forwarding_binds_cover(to->binds, a))
		return FORWARDING_UNREACHABLE;
	return addr_ip_among(a, to->node->barred.all, to->node->barred.n) ? FORWARDING_BARRED
									  : FORWARDING_REACHABLE;
}

static enum forwarding_reach reach_by_any_vip(
	const struct forwarding_listener *from, const struct forwarding_listener *to, uint16_t port)
{
	enum forwarding_reach best = FORWARDING_UNREACHABLE, reach;

	for (size_t i = 0; i < from->node->vips.n; i++) {
		struct addr vip = from->node->vips.all[i];

		vip.port = port;
		reach = reach_by_failover(from, to, &vip);
		best = reach > best ? reach : best;
	}
	return best;
}

static bool shares_any_vip(const struct forwarding_listener *a, const struct forwarding_listener *b)
{
	for (size_t i = 0; i < a->binds.n; i++)
		if (reach_by_any_vip(a, b, a->binds.all[i].port) != FORWARDING_UNREACHABLE)
			return true;
	return false;
}

/* --- by another public address --- */

static bool has_public_port(const struct forwarding_listener *l, uint16_t port)
{
	for (size_t i = 0; i < l->public_binds.n; i++)
		if (l->public_binds.all[i].port == port)
			return true;
	return false;
}

/* Tests whether DNS could as well have sent a visitor of this port to the other listener. The address
 * family does not count, because most visitors have both. */
static bool shares_public_port(
	const struct forwarding_listener *from, const struct forwarding_listener *to, uint16_t port)
{
	return !forwarding_skips_lists(from, to) && has_public_port(from, port) &&
	       has_public_port(to, port);
}

static bool shares_visitors(
	const struct forwarding_listener *a, const struct forwarding_listener *b)
{
	for (size_t i = 0; i < a->public_binds.n; i++)
		if (shares_public_port(a, b, a->public_binds.all[i].port))
			return true;
	return shares_any_vip(a, b);
}

static bool is_public_visitor(const struct forwarding_arrival *a)
{
	return !addr_is_loopback(&a->local) &&
	       forwarding_binds_cover(a->listener->public_binds, &a->local);
}

enum forwarding_reach forwarding_reach(const struct forwarding *f,
	const struct forwarding_arrival *a, const struct forwarding_listener *to, struct span host,
	bool is_own_route)
{
	enum forwarding_reach worst = FORWARDING_REACHABLE, reach;
	bool has_front = false;

	if (to->has_tls != a->listener->has_tls || forwarding_skips_lists(a->listener, to))
		return FORWARDING_UNREACHABLE;
	/* The client may have come through any of several balancer listeners, so each must lead to
	 * `to`. */
	for (const struct forwarding_front *front = f->fronts; front; front = front->next) {
		if (!may_have_passed(front, a))
			continue;
		reach = reach_through(front, a->sni, to, host);
		worst = reach < worst ? reach : worst;
		has_front = true;
	}
	if (has_front)
		return worst;
	reach = reach_by_failover(a->listener, to, &a->local);
	/* A client of the node's own address already reaches this route here, so a node that shares
	 * a VIP exposes nothing new by serving the same route. */
	if (reach == FORWARDING_UNREACHABLE && is_own_route)
		reach = reach_by_any_vip(a->listener, to, a->local.port);
	if (reach == FORWARDING_UNREACHABLE && (is_own_route || is_public_visitor(a)) &&
		shares_public_port(a->listener, to, a->local.port))
		return FORWARDING_REACHABLE;
	return reach;
}

bool forwarding_is_barred(
	const struct forwarding *f, const char *listener, const struct addr *local)
{
	const struct forwarding_node *self = forwarding_node(f, f->self);
	const struct forwarding_listener *own;

	if (!self || !addr_ip_among(local, self->barred.all, self->barred.n))
		return false;
	/* A balancer on the VIP sends its clients to this listener whichever node holds the VIP. */
	own = forwarding_own_listener(f, listener);
	for (const struct forwarding_front *front = f->fronts; front; front = front->next)
		for (size_t i = 0; i < front->n_pools; i++)
			if (server_in(&front->pools[i], own))
				return false;
	return true;
}

bool forwarding_may_reach(const struct forwarding *f, const struct forwarding_listener *from,
	const struct forwarding_listener *to, struct span host)
{
	if (to->has_tls != from->has_tls)
		return false;
	for (const struct forwarding_front *front = f->fronts; front; front = front->next) {
		const struct forwarding_pool *pool = route_for(front, to->has_tls, host)->pool;

		if (!front->is_opaque && server_in(pool, from) && server_in(pool, to))
			return true;
	}
	return shares_visitors(from, to);
}

bool forwarding_are_siblings(const struct forwarding *f, const struct forwarding_listener *a,
	const struct forwarding_listener *b)
{
	for (const struct forwarding_front *front = f->fronts; front; front = front->next)
		for (size_t i = 0; i < front->n_pools; i++)
			if (server_in(&front->pools[i], a) && server_in(&front->pools[i], b))
				return true;
	return shares_visitors(a, b);
}

struct forwarding_arrival forwarding_typical_arrival(
	const struct forwarding *f, const struct forwarding_listener *own, struct span sni)
{
	struct forwarding_arrival a = {.listener = own, .sni = sni};
	size_t most = 0;

	/* Several listeners may lead here. Most clients use the one with the most servers. */
	for (const struct forwarding_front *front = f->fronts; front; front = front->next) {
		const struct forwarding_pool *pool = route_for(front, own->has_tls, sni)->pool;
		size_t n = !server_in(pool, own) ? 0 : front->is_opaque ? 1 : pool->n;

		if (front->binds.n == 0 || n <= most)
			continue;
		most = n;
		a.peer = front->node->addr;
		a.destination = front->binds.all[0];
		a.is_relayed = pool->sends_proxy;
	}
	if (most > 0)
		return a;
	for (size_t i = 0; i < own->node->vips.n * own->binds.n; i++) {
		a.local = own->node->vips.all[i / own->binds.n];
		a.local.port = own->binds.all[i % own->binds.n].port;
		if (forwarding_binds_cover(own->binds, &a.local))
			return a;
	}
	if (own->public_binds.n > 0)
		a.local = own->public_binds.all[0];
	return a;
}
