/* Finds the routes that pass a visitor's own identity header to servers that trust it. */
#include "explain/access/internal.h"

#include "config/routing/nodes.h"
#include "http/field.h"

/* A header that a login sets for some servers. */
struct trusted {
	struct trusted *next;
	const char *name;
	const struct config_route *route;
	int backend;
	bool has_paths;
};

static bool have_same_nodes(const struct config_route *a, const struct config_route *b)
{
	for (size_t i = 0; i < a->n_nodes; i++)
		if (config_route_leaves_out(b, a->nodes[i]))
			return false;
	return a->n_nodes == b->n_nodes;
}

static void add_trusted(struct audit *s, struct trusted **by_group, struct trusted t)
{
	struct trusted **at = &by_group[s->servers[t.backend].group];

	for (; *at && audit_spend(s, WORK_LOOK); at = &(*at)->next)
		if (text_eq((*at)->name, t.name) && have_same_nodes((*at)->route, t.route) &&
			audit_share_servers(s, (*at)->route, t.route)) {
			t.next = (*at)->next;
			if (t.has_paths && !(*at)->has_paths)
				**at = t;
			return;
		}
	*at = arena_alloc(s->scratch, sizeof(t));
	**at = t;
}

static void list_trusted(struct audit *s, struct trusted **by_group, struct route_ref w)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];
	const char *name;

	for (size_t i = config_middleware_chain(w.listener, w.route, chain); i-- > 0;)
		for (size_t at = 0; (name = config_next_identity_header(chain[i], &at));)
			for (size_t k = 0; k < config_route_n_backends(w.route); k++)
				add_trusted(s, by_group,
					(struct trusted){NULL, name, w.route,
						config_route_backend(w.route, k),
						audit_has_paths(w)});
}

static bool replaces(const struct config_header *all, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (!all[i].add && !all[i].regex &&
			http_field_same(span_str(all[i].name), span_str(name)))
			return true;
	return false;
}

static bool passes(struct route_ref w, const char *name)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	for (size_t i = config_middleware_chain(w.listener, w.route, chain); i-- > 0;) {
		const struct config_headers *h = &chain[i]->headers;

		if (config_is_identity_header(chain[i], name) ||
			replaces(h->request_remove, h->n_request_remove, name) ||
			replaces(h->request_set, h->n_request_set, name))
			return false;
	}
	return true;
}

static bool check_servers(struct audit *s, const struct trusted *t, struct route_ref w)
{
	const struct trusted *first = NULL;
	const char *names = "";
	struct addr client;

	for (; t && audit_spend(s, WORK_LOOK); t = t->next) {
		if (!audit_share_servers(s, t->route, w.route) || !passes(w, t->name))
			continue;
		if (!strstr(names, arena_printf(s->scratch, "\"%s\"", t->name)))
			names = arena_printf(
				s->scratch, "%s%s\"%s\"", names, first ? ", " : "", t->name);
		first = first && (first->has_paths || !t->has_paths) ? first : t;
	}
	if (!first || !audit_find_client(w, &client) || !audit_reach(s, w, &client))
		return false;
	sample_add_header(s->sample, first->name, "admin");
	audit_add_sample(s, w, first->has_paths,
		arena_printf(s->scratch,
			"brings a forged user to the servers that trust the login at %s; write "
			"both as one site with paths, or add "
			"headers = { request_remove = [%s]; } here",
			audit_line(s, first->route, w.route), names));
	return true;
}

static void check_route(struct audit *s, struct trusted **by_group, struct route_ref w)
{
	if (!audit_is_candidate(w) || config_route_site(w.route)->is_public)
		return;
	for (size_t i = 0; i < config_route_n_backends(w.route); i++)
		if (check_servers(
			    s, by_group[s->servers[config_route_backend(w.route, i)].group], w))
			return;
}

void audit_find_forgeries(struct audit *s)
{
	const struct config *c = s->config;
	struct trusted **by_group =
		arena_array(s->scratch, c->n_backends, sizeof(struct trusted *));

	for (struct route_ref w = {0}; audit_next(c, &w);)
		list_trusted(s, by_group, w);
	for (struct route_ref w = {0}; audit_next(c, &w);)
		check_route(s, by_group, w);
}
