#include "runtime/forwarding/stars.h"

#include "runtime/forwarding/rank.h"
#include "runtime/guards/stand_in.h"
#include "runtime/route.h"

struct forwarding_request forwarding_without_stars(
	const struct forwarding_request *r, struct match_input *ret_in)
{
	struct forwarding_request without = *r;
	int next;

	*ret_in = *r->own.in;
	ret_in->skips_stars = ret_in->skips_away = true;
	ret_in->skipped = NULL;
	next = route_find(r->own.listener, ret_in, &(size_t){0});
	without.own.in = ret_in;
	without.own.route = next >= 0 ? &r->own.listener->routes[next] : NULL;
	return without;
}

static bool lacks_rule(struct protection have, struct protection want)
{
	return protection_lacks(have, want, GUARDS_ACCESS) != GUARDS_NONE ||
	       (protection_has(want, ANNOUNCED_GUARD_CHALLENGE) &&
		       !protection_has(have, ANNOUNCED_GUARD_CHALLENGE) &&
		       !protection_has(have, ANNOUNCED_GUARD_REFUSAL));
}

static bool skips_owner(const struct forwarding_search *s, const struct forwarding_listener *l,
	struct protection have)
{
	struct forwarding_offer offer;

	if (!forwarding_find_offer(s, l, &offer) || offer.why_void ||
		forwarding_compare(offer.route, s->owner) != 0)
		return false;
	for (size_t i = 0; i < offer.found.n; i++)
		if (lacks_rule(have, route_protection(&offer.found, i)))
			return true;
	return !offer.found.is_complete;
}

static bool skips_stopped_container(const struct forwarding_search *s,
	const struct forwarding_listener *l, struct protection have)
{
	const struct forwarding_request *r = s->request;
	struct route_candidates found;

	if (!l->away || l->node->is_self || l->has_tls != r->arrival.listener->has_tls)
		return false;
	forwarding_look_up(s, l->away, &found);
	return found.is_routed &&
	       (!s->owner || forwarding_rank(found.all[0]) > forwarding_rank(s->owner)) &&
	       lacks_rule(have, (struct protection){.of_route = stand_in_without_refusal(
							    found.all[0]->guards)}) &&
	       forwarding_reach(s->table, &r->arrival, l, r->own.in->host, false) !=
		       FORWARDING_UNREACHABLE;
}

bool forwarding_star_skips_rule(struct forwarding_search *s)
{
	const struct own_request *own = &s->request->own;
	struct guards_users users = protection_users(own->snapshot);
	uint8_t of_starred[PROTECTION_BYTES_MAX], of_next[GUARDS_BYTES_MAX];
	struct protection have = {
		.of_host = protection_of(
			&(struct own_request){own->snapshot, own->listener, s->starred, own->in},
			of_starred)};
	bool is_elsewhere;

	/* The loader has checked that the starred route is as strict as the next one. Digests cannot show
	 * that for a narrower address list. */
	if (own->route && !config_route_refuses(own->route))
		have.of_route = guards_of_route(own->route, &users, of_next);
	forwarding_find_owner(s);
	is_elsewhere =
		s->owner && (s->owner != &s->own ||
				    forwarding_is_left_out(s, s->request->arrival.listener->node));
	for (size_t i = 0; i < s->table->n_listeners; i++)
		if ((is_elsewhere && skips_owner(s, &s->table->listeners[i], have)) ||
			skips_stopped_container(s, &s->table->listeners[i], have))
			return true;
	return false;
}
