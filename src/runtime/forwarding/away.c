#include "runtime/forwarding/away.h"

#include "http/path.h"
#include "http/paths/readings.h"
#include "runtime/access/stand_in.h"
#include "runtime/forwarding/rank.h"
#include "runtime/route.h"

/* As on one node, the file wins a tie, and with a positive priority. `routes` are those beside the stand-in.
 * If they include a successor, that node has the current labels, and its choice counts. */
static bool bars(const struct announced_route *away, const struct announced_route *stand_in,
	const struct route_table *routes)
{
	const struct announced_route *successor = route_table_same(routes, away);
	int32_t rank = forwarding_rank(stand_in);

	if (successor && !(successor->flags & ANNOUNCED_YIELDS) &&
		!stand_in_lacks_rule(access_of_entry(successor), access_of_entry(away), true))
		return false;
	if (!(stand_in->flags & ANNOUNCED_DISCOVERED) &&
		(stand_in->priority > 0 ||
			forwarding_rank(away) <= (rank | RANK_EXACT | RANK_MATCH)))
		return false;
	return forwarding_rank(away) >= rank && stand_in->flags & ANNOUNCED_BACKEND &&
	       stand_in_lacks_rule(access_of_entry(stand_in), access_of_entry(away),
		       forwarding_rank(away) == rank);
}

static struct announced_route with_rules(const struct config_listener *l,
	const struct config_route *r, struct span host, const struct snapshot *v,
	uint8_t buf[ACCESS_ENCODED_MAX])
{
	struct announced_route entry = forwarding_own_entry(l, r, host);
	struct access_set rules = access_of_route(r);

	rules.users = access_current_users(v);
	entry.rules = access_encode(rules, buf);
	return entry;
}

bool forwarding_away_bars_own(const struct announced_route *away, const struct config_listener *l,
	const struct config_route *own, struct span host, const struct snapshot *v)
{
	uint8_t buf[ACCESS_ENCODED_MAX];
	struct announced_route entry = with_rules(l, own, host, v, buf);
	const struct forwarding *f = v ? forwarding_of(v) : NULL;
	const struct forwarding_listener *announced =
		f ? forwarding_own_listener(f, l->name) : NULL;

	return bars(away, &entry, announced ? announced->routes : NULL);
}

static bool member_bars(const struct forwarding_search *s, const struct forwarding_listener *l,
	const struct announced_route *route, const struct route_table *routes)
{
	const struct forwarding_request *r = s->request;
	const struct announced_route *away;
	struct route_candidates found;

	if (!l->away || l->node->is_self || l->has_tls != r->arrival.listener->has_tls)
		return false;
	forwarding_look_up(s, l->away, &found);
	away = found.is_routed ? found.all[0] : NULL;
	if (!away || (route ? !bars(away, route, routes) : !away->pattern[0]))
		return false;
	if (forwarding_reach(s->table, &r->arrival, l, r->own.in->host, false) !=
		FORWARDING_UNREACHABLE)
		return true;
	/* The client could not have reached the container, but its host stays protected from open ones. */
	return route && route->flags & ANNOUNCED_DISCOVERED &&
	       text_eq(l->name, r->arrival.listener->name) &&
	       stand_in_lacks_rule(access_of_entry(route), access_of_entry(away), true);
}

/* Tests whether a server could read the path as one of the route's. */
static __attribute__((noinline)) bool may_have_path(const struct config_route *r, struct span path)
{
	struct http_readings readings;

	if (!http_readings_list(path, &readings))
		return true;
	for (size_t i = 0; i < readings.n; i++)
		if (route_has_path(r, readings.paths[i]))
			return true;
	return false;
}

static bool self_bars(const struct forwarding_search *s, const struct announced_route *route,
	const struct route_table *routes)
{
	const struct own_request *own = &s->request->own;
	const struct config_listener *l = own->listener;
	struct span path = own->in->request->path;
	bool is_irregular = path.n > 0 && path.p[0] == '/' && !http_path_is_plain(path);
	uint8_t buf[ACCESS_ENCODED_MAX];

	for (int at = hostmatch_find(l->match, own->in->host); at != HOSTMATCH_NONE;
		at = l->hosts[at].next)
		for (size_t i = 0; l->hosts[at].has_away && i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];
			struct announced_route entry;

			if (r != s->away && !(config_route_lacks_container(r) && is_irregular &&
						    may_have_path(r, path)))
				continue;
			entry = with_rules(l, r, own->in->host, own->snapshot, buf);
			if (bars(&entry, route, routes))
				return true;
		}
	return false;
}

bool forwarding_away_bars(const struct forwarding_search *s, const struct forwarding_listener *of,
	const struct announced_route *route)
{
	const struct own_request *own = &s->request->own;
	uint8_t buf[ACCESS_ENCODED_MAX];
	struct announced_route entry;

	if (route == &s->own) {
		entry = with_rules(own->listener, own->route, own->in->host, own->snapshot, buf);
		route = &entry;
	} else if (route && self_bars(s, route, of->routes)) {
		return true;
	}
	for (size_t i = 0; i < s->table->n_listeners; i++)
		if (member_bars(s, &s->table->listeners[i], route, of->routes))
			return true;
	return false;
}
