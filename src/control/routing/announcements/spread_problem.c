/* Reports a route whose `spread` has no effect, because its nodes may not forward to each other. */
#include "config/access/listing.h"
#include "config/routing/nodes.h"
#include "control/core/problems/problems.h"
#include "control/routing/announcements/internal.h"
#include "runtime/forwarding/reach.h"

#include <jansson.h>

PROBLEM_KIND(spread_unused, PROBLEM_WARNING,
	"Several nodes have a site with "
	"[`spread`](cluster-routing.md#using-every-copy-of-an-application), but they share no VIP, "
	"balancer or public port, so each uses only its own copy.",
	"Set `cluster.public_addresses` on each, list them in the site's `nodes`, or remove "
	"`spread`.",
	.alert_after_s = 120);

/* A member that is down may be the missing balancer or partner, and its announcement may be unknown. */
static bool lacks_member(const struct forwarding *f)
{
	for (size_t i = 0; i < f->n_nodes; i++)
		if (!f->nodes[i].is_live && !f->nodes[i].forwards)
			return true;
	return false;
}

static bool has_route(const struct forwarding_listener *l, const struct announced_route *entry)
{
	return l->routes && route_table_same(l->routes, entry);
}

/* Tests whether any two nodes share the route. A shared configuration also gives it to listeners and nodes
 * that get no visitors. */
static bool is_shared(const struct forwarding *f, const struct announced_route *entry)
{
	const struct forwarding_listener *end = f->listeners + f->n_listeners;

	for (const struct forwarding_listener *a = f->listeners; a < end; a++)
		for (const struct forwarding_listener *b = has_route(a, entry) ? a + 1 : end;
			b < end; b++)
			if (a->node != b->node && has_route(b, entry) &&
				forwarding_are_siblings(f, a, b))
				return true;
	return false;
}

static const struct forwarding_listener *find_copy(const struct forwarding *f,
	const struct forwarding_listener *own, const struct announced_route *entry)
{
	for (const struct forwarding_listener *l = f->listeners; l < f->listeners + f->n_listeners;
		l++)
		if (!l->node->is_self && l->node->is_live && l->has_tls == own->has_tls &&
			has_route(l, entry))
			return l;
	return NULL;
}

static void report(struct cluster *cl, const char *site, const struct forwarding_listener *own,
	const struct forwarding_listener *other, struct problems *list)
{
	const struct forwarding_listener *lacking = own->public_binds.n == 0 ? own : other;
	const struct cluster_member *m = cluster_find(cl, lacking->node->id);

	if (!m || m->public_addresses.n == 0)
		problems_add(list, &problem_spread_unused, site,
			"spread has no effect, because %s and %s share no VIP or balancer: if "
			"visitors reach both, set cluster.public_addresses on %s; otherwise list "
			"both in the site's nodes, or remove spread",
			own->node->name, other->node->name,
			lacking == own && other->public_binds.n == 0 ? "each"
								     : lacking->node->name);
	else
		problems_add(list, &problem_spread_unused, site,
			"spread has no effect, because visitors do not reach listener %s of %s on "
			"the same public port as %s: bind both to \"*\" with one port, list both "
			"nodes in the site's nodes, or remove spread",
			lacking->name, lacking->node->name,
			(lacking == own ? other : own)->node->name);
}

void announcements_report_spread(
	const struct announcements *s, const struct snapshot *v, struct problems *list)
{
	const struct forwarding *f = forwarding_of(v);
	json_auto_t *seen = f && f->has_peers && !lacks_member(f) ? json_object() : NULL;

	for (size_t i = 0; seen && i < v->config->n_listeners; i++) {
		const struct config_listener *l = &v->config->listeners[i];
		const struct forwarding_listener *own = forwarding_own_listener(f, l->name), *other;

		for (size_t k = 0; own && k < l->n_routes; k++) {
			const struct config_route *r = &l->routes[k];
			const char *site = r->n_names > 0 ? r->names[0] : "*";
			struct announced_route entry;

			if (!config_route_spreads(r) || config_route_has_nodes(r) ||
				json_object_get(seen, site))
				continue;
			entry = route_listing_entry(l, k);
			entry.pattern = r->n_names > 0 ? site : "";
			other = find_copy(f, own, &entry);
			if (!other || is_shared(f, &entry))
				continue;
			json_object_set_new_nocheck(seen, site, json_true());
			report(s->deps.cluster, site, own, other, list);
		}
	}
}
