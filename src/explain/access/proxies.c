/* Finds the allow lists and conditions that see only a trusted proxy, and so admit all of its visitors. */
#include "explain/access/internal.h"

#include "config/routing/offload.h"

/* Finds an address of a trusted proxy that the list allows. */
static const struct addr *allowed_proxy(
	const struct config_listener *l, const struct access_rule *list)
{
	size_t n;
	const struct addr_prefix *allowed = access_rule_networks(list, &n);

	for (const struct addr_prefix *p = l->trusted_proxies;
		p < l->trusted_proxies + l->n_trusted_proxies; p++) {
		/* A PROXY header supplies the visitor's address. */
		if (access_rule_admits(list, p) == ACCESS_NO ||
			addr_in_any(&p->addr, l->accept_proxy, l->n_accept_proxy))
			continue;
		for (size_t i = 0; i < n; i++)
			if (addr_in_prefix(&allowed[i].addr, p))
				return &allowed[i].addr;
		return &p->addr;
	}
	return NULL;
}

/* Tests whether a trusted proxy can send s->sample to `plain` in place of the TLS listener. */
static bool is_offloaded(struct audit *s, const struct config_listener *plain)
{
	const struct config_route *r;

	sample_add_header(s->sample, "X-Forwarded-Proto", "https");
	r = sample_route(s->sample, plain, &(struct sample_plan){0});
	return r && config_route_offloads(r, span_str(s->sample->host));
}

static const char *proxy_mark_advice(struct route_ref w, bool is_up_to_site)
{
	if (w.route->nesting == 0 || config_route_site(w.route)->is_public)
		return audit_mark_advice(w);
	return is_up_to_site ? ", or set public = true on the site if this is intended"
			     : ", or, if this is intended, set public = true on the site and here, "
			       "and repeat the inherited access rules that should stay";
}

/* Checks the route's lists against the proxies that connect to `entrance`. */
static void check_lists(struct audit *s, struct route_ref w, const struct config_listener *entrance)
{
	struct access_set rules = audit_rules(w);
	struct route_ref site = {w.listener, config_route_site(w.route)};
	bool is_error = audit_has_paths(w);
	struct access_rule list;

	for (size_t at = 0; access_next(&rules, &at, &list);) {
		/* A warning hides no error. */
		size_t scope = (uintptr_t)access_rule_networks(&list, &(size_t){0}) + is_error;
		struct span key = span_str(entrance->name);
		/* An entry's mark alone is not enough: it may only drop the site's login. */
		bool is_up_to_site =
			w.route->is_public || audit_includes(site, &list) == ACCESS_YES;
		const struct addr *proxy;

		if (list.rule_class != ACCESS_ADDRESS_LIST ||
			access_rule_restricts(&list) == ACCESS_NO ||
			(site.route->is_public && is_up_to_site) ||
			config_index_find(&s->reported, scope, key) != CONFIG_INDEX_NONE)
			continue;
		proxy = allowed_proxy(entrance, &list);
		if (!proxy || !audit_reach(s, w, proxy) ||
			(entrance != w.listener && !is_offloaded(s, entrance)))
			continue;
		config_index_add(&s->reported, scope, key, 0);
		audit_add_sample(s, (struct route_ref){entrance, w.route}, is_error,
			arena_printf(s->scratch,
				"passes the allow list, and so does every visitor of that trusted "
				"proxy; set client_address = \"header:X-Forwarded-For\" on "
				"listener %s%s",
				entrance->name, proxy_mark_advice(w, is_up_to_site)));
	}
}

/* Tests whether the condition of `w` lets a proxy send s->sample past what stops a stranger. */
static bool favors(struct audit *s, struct route_ref w, const struct addr *proxy)
{
	struct route_ref restricted = w, open = w;

	s->sample->client = sample_stranger;
	restricted.route = sample_route(s->sample, w.listener, &(struct sample_plan){0});
	s->sample->client = *proxy;
	open.route = sample_route(s->sample, w.listener, &(struct sample_plan){0});
	if (!open.route || (open.route == w.route) == (restricted.route == w.route) ||
		!access_has_content(open.route) || !audit_admits(open, proxy))
		return false;
	return !restricted.route || !access_has_content(restricted.route) ||
	       audit_evaded(restricted, open, proxy) != ACCESS_NOTHING;
}

/* Checks the route's condition in the same way. Its own `public` is meant only for the clients that match. */
static void check_condition(
	struct audit *s, struct route_ref w, const struct config_listener *entrance)
{
	struct sample_plan plan = {
		.host = w.route->n_names > 0 ? w.route->names[0] : NULL, .routes = {w.route}};
	struct clients clients = {0};

	audit_clients_of_condition(&clients, w.route->match);
	if (clients.n == 0 || (w.route->nesting > 0 && config_route_site(w.route)->is_public))
		return;
	audit_clients_of_networks(&clients, entrance->trusted_proxies, entrance->n_trusted_proxies);
	for (const struct addr *proxy = clients.all; proxy < clients.all + clients.n; proxy++) {
		if (!addr_in_any(proxy, entrance->trusted_proxies, entrance->n_trusted_proxies) ||
			addr_in_any(proxy, entrance->accept_proxy, entrance->n_accept_proxy))
			continue;
		for (unsigned n = 0; audit_spend(s, WORK_TRY) && sample_make(s->sample, &plan, n);
			n++)
			if (favors(s, w, proxy) &&
				(entrance == w.listener || is_offloaded(s, entrance)))
				return audit_add_sample(s, (struct route_ref){entrance, w.route},
					false,
					arena_printf(s->scratch,
						"gets in by match.client, and so does every "
						"visitor of that trusted proxy; set "
						"client_address = \"header:X-Forwarded-For\" "
						"on listener %s",
						entrance->name));
	}
}

static void check_proxies(struct audit *s, struct route_ref w,
	void (*check)(struct audit *s, struct route_ref w, const struct config_listener *entrance))
{
	const struct config *c = s->config;

	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		if (l == w.listener ? l->n_trusted_proxies > 0 && !l->client_address_header
				    : config_offloads_as_proxy(l, w.listener))
			check(s, w, l);
}

void audit_check_proxy_lists(struct audit *s, struct route_ref w)
{
	check_proxies(s, w, check_lists);
}

void audit_check_proxy_condition(struct audit *s, struct route_ref w)
{
	check_proxies(s, w, check_condition);
}
