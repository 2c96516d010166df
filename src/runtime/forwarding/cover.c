#include "runtime/forwarding/cover.h"

#include "config/access/listing.h"
#include "runtime/access/members.h"
#include "runtime/forwarding/choice.h"
#include "runtime/forwarding/nodes.h"
#include "runtime/forwarding/reach.h"

static const char no_route[] = "it does not offer the route on this listener";
const char forwarding_restarting[] = "its application restarts";

/* Returns why a listener cannot now serve a client of this node's route, or NULL. */
static const char *why_not_served(const struct forwarding_listener *l,
	const struct announced_route *entry, const struct forwarding_arrival *arrival,
	const struct own_request *own)
{
	const struct announced_route *same = route_table_same(l->routes, entry);
	struct route_candidates found;
	enum forwarding_reach reach;
	const char *why;

	if (!l->node->is_self && !same && route_table_same(l->away, entry))
		return l->node->is_live ? "its container is not running or not healthy"
					: "it is down";
	if (l->node->is_self || !same)
		return no_route;
	reach = forwarding_reach_route(
		forwarding_of(own->snapshot), arrival, l, own->in->host, own->route);
	why = reach == FORWARDING_UNREACHABLE ? no_route
					      : forwarding_why_unavailable(l->node, reach);
	if (why)
		return why;
	if (config_route_leaves_out(own->route, l->node->name) ||
		forwarding_leaves_out(same, l->node->name))
		return "it has another list of nodes";
	if ((same->flags | entry->flags) & ANNOUNCED_NO_FORWARD)
		return "its route has forward = false";
	if (!(same->flags & (ANNOUNCED_USABLE | ANNOUNCED_WAITS)))
		return "it has no usable server";
	/* The search supplies the listener's access rules for the host. */
	route_table_find(l->routes,
		&(struct route_query){.host = own->in->host, .path = span_str("/")}, &found);
	found.all[0] = same;
	found.n = 1;
	found.is_complete = true;
	if (!member_rules_are_kept(&found, own))
		return "its access rules or limits differ from those of this node";
	return same->flags & ANNOUNCED_USABLE ? NULL : forwarding_restarting;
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
			is_served = !why_not_served(&f->listeners[k], &entry, arrival,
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
			!why_not_served(to, &entry, &arrival, &(struct own_request){v, l, r, &in}))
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
	if (!f || r->closed || !config_route_can_be_forwarded(r) || r->split ||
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
	if (e->leavers.all &&
		forwarding_stand_in(v, l, r, pattern, first->node->id + 1)->node == first->node)
		return true;
	return pattern[0] && pattern[0] != '*' &&
	       forwarding_is_spread(f, forwarding_own_listener(f, l->name), span_str(pattern));
}

/* --- routes with `nodes` --- */

const char *forwarding_why_not_to(const struct snapshot *v, const struct config_listener *l,
	const struct config_route *r, const char *node)
{
	const struct forwarding *f = forwarding_of(v);
	const struct forwarding_listener *own = f ? forwarding_own_listener(f, l->name) : NULL;
	struct announced_route entry = route_listing_entry(l, (size_t)(r - l->routes));
	const char *pattern = r->n_names > 0 ? r->names[0] : "", *why = no_route;
	struct match_input in = {.host = span_str(pattern + (pattern[0] == '*'))};
	struct forwarding_arrival arrival;

	if (!own)
		return "this node does not forward yet";
	entry.pattern = pattern;
	arrival = forwarding_typical_arrival(f, own, l->tls ? in.host : span_str(""));
	for (const struct forwarding_node *n = f->nodes; n < f->nodes + f->n_nodes; n++)
		if (!n->forwards && text_eq(n->name, node))
			why = n->is_live
				      ? "it has no HTTP listener, or its cluster.forward is false"
				      : "it is down";
	for (size_t i = 0; why && i < f->n_listeners; i++) {
		const char *next = text_eq(f->listeners[i].node->name, node)
					   ? why_not_served(&f->listeners[i], &entry, &arrival,
						     &(struct own_request){v, l, r, &in})
					   : no_route;

		why = next == no_route ? why : next;
	}
	return why;
}

size_t forwarding_count_listed(
	const struct snapshot *v, const struct config_listener *l, const struct config_route *r)
{
	size_t n = 0;

	if (config_why_not_forwarded(v->config, l, r))
		return 0;
	for (size_t i = 0; i < r->n_nodes; i++)
		n += !forwarding_why_not_to(v, l, r, r->nodes[i]);
	return n;
}
