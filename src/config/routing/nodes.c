#include "config/routing/nodes.h"

#include "config/middleware/settings.h"
#include "config/reader/keys.h"
#include "config/routing/condition.h"
#include "tls/certs.h"
#include "tls/mtls_policy.h"

bool config_route_leaves_out(const struct config_route *r, const char *node)
{
	if (!r || !config_route_has_nodes(r))
		return false;
	for (size_t i = 0; i < r->n_nodes; i++)
		if (strcmp(r->nodes[i], node) == 0)
			return false;
	return true;
}

static const char *why_ruled_out(
	const struct config *c, const struct config_listener *l, const struct config_route *r)
{
	if (c->cluster.name && !c->cluster.forward)
		return "cluster.forward is false";
	if (!r->forward)
		return "the route has forward = false";
	for (size_t i = 0; l->tls && l->tls->n_mtls > 0 && (i < r->n_names || i == 0); i++)
		if (mtls_policy_for(certs_policies(l->tls->certs),
			    span_str(r->n_names > 0 ? r->names[i] : "")))
			return "the host asks for a client certificate";
	return NULL;
}

const char *config_why_not_forwarded(
	const struct config *c, const struct config_listener *l, const struct config_route *r)
{
	return c->cluster.name ? why_ruled_out(c, l, r) : "this node is in no cluster";
}

/* A route, or a listener's own use of backends. */
struct user {
	const struct config_listener *listener;
	const struct config_route *route; /* may be NULL */
	const config_setting_t *nodes;	  /* NULL if the route lacks the key */
	bool is_discovered;
	const config_setting_t *spread; /* likewise; for a label, the group `discovery` */
};

struct placing {
	struct config_reader *reader;
	const config_setting_t *root, *listeners;
	struct place {
		struct user home;     /* the first route with `nodes` that has the backend */
		struct user left_out; /* the first user that leaves this node out */
		bool is_needed;	      /* by a user on this node */
		bool is_everywhere;   /* a user has no `nodes` */
		bool is_reported;
	} * places;	 /* by backend */
	bool *is_tested; /* by backend: an `up` condition names it */
};

static void each_user(struct placing *p, void (*visit)(struct placing *p, const struct user *u))
{
	const struct config *c = p->reader->config;

	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];
		const config_setting_t *routes =
			config_member(config_element(p->listeners, i), "routes");

		visit(p, &(struct user){.listener = l});
		for (size_t k = 0; k < l->n_routes; k++) {
			struct user u = {.listener = l,
				.route = &l->routes[k],
				.is_discovered = k >= l->n_routes - l->n_discovered};

			/* A label makes no home, or it could take a backend from other routes. */
			if (u.route->n_nodes > 0 && !u.is_discovered)
				u.nodes = config_member(config_element(routes, k), "nodes");
			if (u.route->spread)
				u.spread = u.is_discovered
						   ? config_member(p->root, "discovery")
						   : config_member(
							     config_element(routes, k), "spread");
			visit(p, &u);
		}
	}
}

/* Tests whether `outer`, which has the key, lists every node that serves `inner`. */
static bool includes(const struct config_route *outer, const struct config_route *inner)
{
	if (!config_route_has_nodes(inner))
		return false;
	for (size_t i = 0; i < inner->n_nodes; i++)
		if (config_route_leaves_out(outer, inner->nodes[i]))
			return false;
	return true;
}

/* --- the routes that have `nodes` or `spread` --- */

/* Returns whether the route has a backend, and otherwise warns of the key unless `paths` may inherit it. */
static bool check_has_backend(
	struct config_reader *r, const struct user *u, const config_setting_t *key)
{
	bool has_paths = u->route + 1 < u->listener->routes + u->listener->n_routes &&
			 u->route[1].nesting > 0;

	if (config_route_can_be_forwarded(u->route))
		return true;
	if (u->route->nesting == 0 && !has_paths)
		config_warning(r, key, "has no effect on a route without a backend");
	return false;
}

static void check_spread(struct placing *p, const struct user *u)
{
	const struct config *c = p->reader->config;
	const struct config_route *site;
	const char *why;

	if (!u->spread || !check_has_backend(p->reader, u, u->spread))
		return;
	site = config_route_site(u->route);
	why = why_ruled_out(c, u->listener, u->route);
	if (why && u->is_discovered)
		return config_warning(p->reader, u->spread,
			"the label aegislb.spread of container %s has no effect, because %s",
			u->route->container ? u->route->container : "(unknown)", why);
	/* The site has had the same error. */
	if (site != u->route && config_route_spreads(site) && why_ruled_out(c, u->listener, site))
		return;
	if (why)
		config_error(p->reader, u->spread,
			"needs to forward requests to other nodes, but %s; %s", why,
			site != u->route ? "set spread = false; for this path" : "remove spread");
}

static void check_route(struct config_reader *r, const struct user *u)
{
	const struct config *c = r->config;
	const struct config_route *site = config_route_site(u->route);
	const char *why = config_why_not_forwarded(c, u->listener, u->route);

	if (!check_has_backend(r, u, u->nodes))
		return;
	/* The site has had the same warning. */
	if (site != u->route && includes(u->route, site) && site->forward == u->route->forward)
		return;
	/* A node that is left out reports both as the problem nodes_unavailable. */
	if (c->cluster.name && why)
		(config_route_leaves_out(u->route, c->node) ? config_warning_unlisted
							    : config_warning)(r, u->nodes,
			"other nodes cannot forward the requests, because %s; their clients get "
			"503",
			why);
	else if (why && config_route_leaves_out(u->route, c->node))
		config_warning_unlisted(r, u->nodes,
			"this node is \"%s\" and is in no cluster, so the clients get 503",
			c->node);
}

static void find_homes(struct placing *p, const struct user *u)
{
	if (!u->nodes)
		return;
	check_route(p->reader, u);
	for (size_t i = 0; i < config_route_n_backends(u->route); i++) {
		struct place *place = &p->places[config_route_backend(u->route, i)];

		if (!place->home.route)
			place->home = *u;
	}
}

/* --- the other uses of their backends --- */

enum use { USE_SERVERS, USE_LOGIN, USE_ERROR_PAGE };

/* A node that is left out still needs the error pages, for the time when the listed ones are away. */
static void note_use(struct placing *p, const struct user *u, int backend, enum use use)
{
	const struct config *c = p->reader->config;
	struct place *place;

	if (backend == CONFIG_NO_BACKEND)
		return;
	place = &p->places[backend];
	place->is_everywhere |= !config_route_has_nodes(u->route);
	if (use == USE_ERROR_PAGE || !config_route_leaves_out(u->route, c->node))
		place->is_needed = true;
	else if (!place->left_out.route)
		place->left_out = *u;
	if (!place->home.route || place->is_reported || u->is_discovered || use == USE_ERROR_PAGE)
		return;
	if (includes(place->home.route, u->route) &&
		(use == USE_LOGIN || includes(u->route, place->home.route)))
		return;
	place->is_reported = true;
	config_error(p->reader, place->home.nodes,
		"backend \"%s\" is also used on other nodes, by %s; give both the same nodes, or "
		"separate servers",
		c->backends[backend].name,
		u->route ? arena_printf(p->reader->scratch, "the route at line %d%s",
				   u->route->line, u->route->of_file ? u->route->of_file : "")
			 : arena_printf(p->reader->scratch, "listener %s", u->listener->name));
}

static void find_uses(struct placing *p, const struct user *u)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	for (size_t i = 0; u->route && i < config_route_n_backends(u->route); i++)
		note_use(p, u, config_route_backend(u->route, i), USE_SERVERS);
	if (u->route && u->route->match)
		condition_mark_backends(u->route->match, p->is_tested);
	if (!u->route) {
		note_use(p, u, u->listener->default_backend, USE_SERVERS);
		note_use(p, u, u->listener->non_tls_backend, USE_SERVERS);
	}
	for (size_t i = config_middleware_chain(u->listener, u->route, chain); i-- > 0;) {
		if (chain[i]->forward_auth.url)
			note_use(p, u, chain[i]->forward_auth.backend, USE_LOGIN);
		for (size_t k = 0; k < chain[i]->n_error_pages; k++)
			if (chain[i]->error_pages[k].path)
				note_use(p, u, chain[i]->error_pages[k].backend, USE_ERROR_PAGE);
	}
}

static const struct user *why_elsewhere(const struct placing *p, size_t backend)
{
	const struct place *place = &p->places[backend];

	if (place->home.route)
		return config_route_leaves_out(place->home.route, p->reader->config->node)
			       ? &place->home
			       : NULL;
	return place->left_out.route && !place->is_needed ? &place->left_out : NULL;
}

static struct span address_of(struct arena *a, const struct config_server *s)
{
	char text[ADDR_TEXT_MAX];

	return span_str(s->host.lookup ? arena_printf(a, "%s:%u", s->host.lookup, s->addr.port)
				       : arena_strdup(a, addr_format(&s->addr, text)));
}

/* Warns of a second backend that leads every node to the same application. */
static void check_addresses(const struct placing *p)
{
	struct config_reader *r = p->reader;
	const struct config_backend *all = r->config->backends;
	struct config_index kept = {.arena = r->scratch};

	for (size_t i = 0; i < r->config->n_backends; i++)
		for (size_t k = 0; p->places[i].home.route && k < all[i].n_servers; k++)
			config_index_add(&kept, 0, address_of(r->scratch, &all[i].servers[k]), i);
	for (size_t i = 0; kept.used > 0 && i < r->config->n_backends; i++)
		for (size_t k = 0; p->places[i].is_everywhere && k < all[i].n_servers; k++) {
			struct span address = address_of(r->scratch, &all[i].servers[k]);
			size_t at = config_index_find(&kept, 0, address);

			if (at != CONFIG_INDEX_NONE && !p->places[i].home.route)
				config_warning(r, p->places[at].home.nodes,
					"backend \"%s\" also has the server %s, and every node "
					"uses "
					"it; give its routes the same nodes",
					all[i].name, (const char *)address.p);
		}
}

void config_apply_nodes(struct config_reader *r, const config_setting_t *root)
{
	struct config *c = r->config;
	struct placing p = {r, root, config_member(root, "listeners"),
		arena_array(r->scratch, c->n_backends, sizeof(*p.places)),
		arena_array(r->scratch, c->n_backends, sizeof(bool))};
	struct config_backend *all = NULL;

	each_user(&p, check_spread);
	each_user(&p, find_homes);
	each_user(&p, find_uses);
	check_addresses(&p);
	for (size_t i = 0; i < c->n_backends; i++) {
		const struct user *u = why_elsewhere(&p, i);

		if (p.is_tested[i] && p.places[i].home.route)
			config_warning(r, p.places[i].home.nodes,
				"a match condition tests backend \"%s\", and finds no server up on "
				"the other nodes",
				c->backends[i].name);
		if (!u)
			continue;
		if (!all)
			c->backends = all =
				memcpy(arena_array(c->arena, c->n_backends, sizeof(*all)),
					c->backends, c->n_backends * sizeof(*all));
		all[i].elsewhere = u->route;
		all[i].elsewhere_listener = u->listener;
		all[i].n_servers = 0;
		all[i].members = NULL;
	}
}
