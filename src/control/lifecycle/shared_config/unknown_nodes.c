/* Finds a misspelt name in a revision's `nodes`, which would take the site off every node. */
#include "control/lifecycle/shared_config/internal.h"

#include "config/routing/nodes.h"
#include "control/cluster/cluster.h"
#include "control/core/process.h"

static bool is_listed(const struct config *c, const char *node)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		for (size_t k = 0; k < c->listeners[i].n_routes; k++) {
			const struct config_route *r = &c->listeners[i].routes[k];

			if (config_route_has_nodes(r) && !config_route_leaves_out(r, node))
				return true;
		}
	return false;
}

/* A name that is already in use does not count, or a node that is away would block other changes. */
static const char *find_unknown(const struct shared_config *sc, const struct config_route *r)
{
	for (size_t i = 0; config_route_has_nodes(r) && i < r->n_nodes; i++)
		if (!cluster_find_name(sc->deps.cluster, r->nodes[i]) &&
			!is_listed(sc->deps.process->config, r->nodes[i]))
			return r->nodes[i];
	return NULL;
}

bool shared_report_unknown_node(
	const struct shared_config *sc, const struct config *next, struct textbuf *out)
{
	for (size_t i = 0; i < next->n_listeners; i++)
		for (size_t k = 0;
			k < next->listeners[i].n_routes - next->listeners[i].n_discovered; k++) {
			const struct config_route *r = &next->listeners[i].routes[k];
			const char *node = find_unknown(sc, r);

			if (!node)
				continue;
			textbuf_fmt(out,
				"nodes of %s: no member is named \"%s\"; `show cluster` has the "
				"names, and a node that joins later needs --force\n",
				r->n_names > 0 ? r->names[0] : next->backends[r->backend].name,
				node);
			return true;
		}
	return false;
}
