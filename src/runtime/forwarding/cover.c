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
