#include "data/stream/routing.h"

#include "config/routing/addr_set.h"
#include "data/stream/streams.h"
#include "runtime/local_hosts.h"

static int find_backend(const struct conn *c, const struct config_listener *l, int *ret_route)
{
	if (c->opaque && l->mode == MODE_PASSTHROUGH) {
		*ret_route = ROUTE_NONE;
		return l->non_tls_backend;
	}
	/* sni_parse() has normalised the name. */
	return local_hosts_route(loop_snapshot(c->streams->loop), l, name_pair_sni(c->names),
		name_pair_alpn(c->names), ret_route);
}

static bool route_allows(const struct config_route *r, const struct addr *client)
{
	return (r->n_deny == 0 || !addr_set_has(r->deny_set, client)) &&
	       (r->n_allow == 0 || addr_set_has(r->allow_set, client));
}

bool route_refuses_any_name(const struct conn *c)
{
	const struct config_listener *l = conn_config(c);

	for (size_t i = 0; l->has_route_lists && i < l->n_routes; i++)
		if (!route_allows(&l->routes[i], &c->client))
			return true;
	return false;
}

enum end_reason route_conn(struct conn *c, uint16_t *ret_backend)
{
	struct loop *loop = c->streams->loop;
	const struct config_listener *l;
	int route, backend;

	if (generation_listener(loop_newest(loop), c->listener))
		pins_renew(&loop->pins, &c->pin);
	l = conn_config(c);
	backend = find_backend(c, l, &route);
	c->route = (int16_t)route;
	if (backend == ROUTE_NONE)
		return name_pair_sni(c->names).n > 0 ? END_NO_ROUTE : END_NO_NAME;
	if (route != ROUTE_NONE && !route_allows(&l->routes[route], &c->client))
		return END_SOURCE_REFUSED;
	*ret_backend = generation_backend_slot(conn_generation(c), backend);
	return END_NONE;
}

bool conn_migrate(struct conn *c)
{
	struct loop *loop = c->streams->loop;
	const struct generation *g = loop_newest(loop);
	const struct config_listener *l = generation_listener(g, c->listener);
	int route, backend;

	if (c->side[CLIENT].tls)
		tls_renew(c->side[CLIENT].tls);
	if (c->pin == loop->pins.newest)
		return true;
	if (!assignment_has_backend(&c->assigned)) { /* adopted from a different configuration */
		if (l)
			pins_renew(&loop->pins, &c->pin);
		return true;
	}
	backend = l ? find_backend(c, l, &route) : ROUTE_NONE;
	if (backend != ROUTE_NONE && generation_backend_slot(g, backend) == c->assigned.backend) {
		c->route = (int16_t)route;
		pins_renew(&loop->pins, &c->pin);
		return true;
	}
	return conn_backend(c)->on_removed != ON_GONE_CLOSE;
}
