#include "runtime/forwarding/away.h"

#include "runtime/forwarding/rank.h"
#include "runtime/guards/stand_in.h"

/* As on one node, the file wins a tie, and with a positive priority. */
static bool bars(const struct announced_route *away, const struct announced_route *stand_in)
{
	int32_t rank = forwarding_rank(stand_in);

	if (!(stand_in->flags & ANNOUNCED_DISCOVERED) &&
		(stand_in->priority > 0 ||
			forwarding_rank(away) <= (rank | RANK_EXACT | RANK_MATCH)))
		return false;
	return forwarding_rank(away) >= rank && stand_in->flags & ANNOUNCED_BACKEND &&
	       stand_in_lacks_guard(stand_in->guards, away->guards, forwarding_rank(away) == rank);
}

static struct announced_route with_guards(const struct config_listener *l,
	const struct config_route *r, struct span host, const struct snapshot *v,
	uint8_t buf[GUARDS_BYTES_MAX])
{
	struct announced_route entry = forwarding_own_entry(l, r, host);
	struct guards_users users = protection_users(v);

	entry.guards = guards_of_route(r, &users, buf);
	return entry;
}

bool forwarding_away_bars_own(const struct announced_route *away, const struct config_listener *l,
	const struct config_route *own, struct span host, const struct snapshot *v)
{
	uint8_t buf[GUARDS_BYTES_MAX];
	struct announced_route entry = with_guards(l, own, host, v, buf);

	return bars(away, &entry);
}

static bool member_bars(const struct forwarding_search *s, const struct forwarding_listener *l,
	const struct announced_route *route)
{
	const struct forwarding_request *r = s->request;
	const struct announced_route *away;
	struct route_candidates found;

	if (!l->away || l->node->is_self || l->has_tls != r->arrival.listener->has_tls)
		return false;
	forwarding_look_up(s, l->away, &found);
	away = found.is_routed ? found.all[0] : NULL;
	if (!away || (route ? !bars(away, route) : !away->pattern[0]))
		return false;
	if (forwarding_reach(s->table, &r->arrival, l, r->own.in->host, false) !=
		FORWARDING_UNREACHABLE)
		return true;
	/* The client could not have reached the container, but its host stays protected from open ones. */
	return route && route->flags & ANNOUNCED_DISCOVERED &&
	       text_eq(l->name, r->arrival.listener->name) &&
	       stand_in_lacks_guard(route->guards, away->guards, true);
}

bool forwarding_away_bars(const struct forwarding_search *s, const struct announced_route *route)
{
	const struct own_request *own = &s->request->own;
	uint8_t buf[GUARDS_BYTES_MAX];
	struct announced_route entry;

	if (route == &s->own) {
		entry = with_guards(own->listener, own->route, own->in->host, own->snapshot, buf);
		route = &entry;
	} else if (route && s->away) {
		entry = with_guards(own->listener, s->away, own->in->host, own->snapshot, buf);
		if (bars(&entry, route))
			return true;
	}
	for (size_t i = 0; i < s->table->n_listeners; i++)
		if (member_bars(s, &s->table->listeners[i], route))
			return true;
	return false;
}
