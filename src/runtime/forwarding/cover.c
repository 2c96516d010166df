#include "runtime/forwarding/cover.h"

#include "config/protection/listing.h"
#include "runtime/forwarding/reach.h"
#include "runtime/guards/protection.h"

static bool serves(const struct forwarding_listener *l, const struct announced_route *entry,
	const struct own_request *own)
{
	const struct announced_route *same = route_table_same(l->routes, entry);
	struct route_candidates found;

	if (l->node->is_self || !l->node->is_live || !l->node->key || !same ||
		(same->flags | entry->flags) & ANNOUNCED_NO_FORWARD ||
		!(same->flags & ANNOUNCED_USABLE))
		return false;
	/* The search supplies the listener's guards for the host. */
	route_table_find(l->routes,
		&(struct route_query){.host = own->in->host, .path = span_str("/")}, &found);
	found.all[0] = same;
	found.n = 1;
	found.is_complete = true;
	return protection_is_kept(&found, own);
}

static bool covers_at(const struct snapshot *v, const struct config_listener *l,
	const struct config_route *r, const struct forwarding_arrival *arrival)
{
	const struct forwarding *f = forwarding_of(v);
	struct announced_route entry = route_listing_entry(l, (size_t)(r - l->routes));
	bool is_served = true;

	for (size_t i = 0; is_served && (i < r->n_names || i == 0); i++) {
		const char *pattern = r->n_names > 0 ? r->names[i] : "";
		struct match_input in = {.host = span_str(pattern + (pattern[0] == '*'))};

		entry.pattern = pattern;
		is_served = false;
		for (size_t k = 0; !is_served && k < f->n_listeners; k++)
			is_served = forwarding_reach(f, arrival, &f->listeners[k], in.host, true) ==
					    FORWARDING_REACHABLE &&
				    serves(&f->listeners[k], &entry,
					    &(struct own_request){v, l, r, &in});
	}
	return is_served;
}

bool forwarding_covers(
	const struct snapshot *v, const struct config_listener *l, const struct config_route *r)
{
	const struct forwarding *f = forwarding_of(v);
	const struct forwarding_listener *own = f ? forwarding_own_listener(f, l->name) : NULL;

	for (size_t i = 0; own && i < own->node->vips.n * own->binds.n; i++) {
		struct forwarding_arrival a = {
			.listener = own, .local = own->node->vips.all[i / own->binds.n]};

		a.local.port = own->binds.all[i % own->binds.n].port;
		if (forwarding_binds_cover(own->binds, &a.local) && !covers_at(v, l, r, &a))
			return false;
	}
	return own != NULL;
}

const struct forwarding_listener *forwarding_stand_in(const struct snapshot *v,
	const struct config_listener *l, const struct config_route *r, const char *pattern,
	uint64_t from)
{
	const struct forwarding *f = forwarding_of(v);
	const struct forwarding_listener *own = f ? forwarding_own_listener(f, l->name) : NULL;
	struct announced_route entry = route_listing_entry(l, (size_t)(r - l->routes));
	struct match_input in = {.host = span_str(pattern + (pattern[0] == '*'))};
	const struct forwarding_listener *best = NULL;
	struct forwarding_arrival arrival;

	if (!own)
		return NULL;
	entry.pattern = pattern;
	arrival = forwarding_typical_arrival(f, own, l->tls ? in.host : span_str(""));
	for (size_t i = 0; i < f->n_listeners; i++) {
		const struct forwarding_listener *to = &f->listeners[i];

		if ((!best || to->node->id - from < best->node->id - from) &&
			forwarding_reach(f, &arrival, to, in.host, true) == FORWARDING_REACHABLE &&
			serves(to, &entry, &(struct own_request){v, l, r, &in}))
			best = to;
	}
	return best;
}

bool forwarding_steps_aside(const struct snapshot *v, const struct config_listener *l,
	const struct config_route *r, const char *pattern)
{
	const struct forwarding *f = forwarding_of(v);
	const struct forwarding_listener *first;
	const struct snapshot_ejection *e;

	/* After a failed publish, the snapshot can be older than the route. */
	if (!f || r->closed || r->action != ACTION_BACKEND || r->split ||
		(size_t)r->backend >= v->config->n_backends)
		return false;
	e = &v->backends[generation_backend_slot(v->generation, r->backend)].ejection;
	/* A returning server needs clients for its trial. The node forwards the others. */
	first = e->state == OUTLIER_EJECTED ? forwarding_stand_in(v, l, r, pattern, 0) : NULL;
	if (!first)
		return false;
	/* The announcement would also move the clients that a balancer binds, and to any node. They
	 * are forwarded instead, unless the tested node is the only one. A wildcard may include a name
	 * with such clients. */
	if (e->serves_nobody &&
		forwarding_stand_in(v, l, r, pattern, first->node->id + 1)->node == first->node)
		return true;
	return pattern[0] && pattern[0] != '*' &&
	       forwarding_is_spread(f, forwarding_own_listener(f, l->name), span_str(pattern));
}
