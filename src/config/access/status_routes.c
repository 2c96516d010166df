#include "config/access/status_routes.h"

#include "config/access/server_sets.h"
#include "config/middleware/settings.h"
#include "net/local_addr.h"
#include "net/overlap.h"

/* --- which routes lead to the status server --- */

static bool is_status_server(const struct config_status *status, const struct config_server *s)
{
	for (size_t i = 0; !s->host.lookup && i < status->n_http_binds; i++) {
		const struct addr *bind = &status->http_binds[i];

		if (server_address_eq(bind, &s->addr) ||
			(overlap_covers(bind, &s->addr) && addr_is_local(&s->addr)))
			return true;
	}
	return false;
}

/* `has_status` is indexed by backend. */
static bool leads_to_status(const struct config_route *r, const bool *has_status)
{
	for (size_t i = 0; config_route_has_application(r) && i < config_route_n_backends(r); i++)
		if (has_status[config_route_backend(r, i)])
			return true;
	return config_route_is_status_page(r);
}

void status_routes_mark(struct config *c, struct arena *scratch)
{
	bool *has_status = arena_array(scratch, c->n_backends, sizeof(*has_status));

	for (size_t i = 0; i < c->n_backends; i++)
		for (size_t k = 0; k < c->backends[i].n_servers; k++)
			has_status[i] |= is_status_server(&c->status, &c->backends[i].servers[k]);
	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		for (size_t i = 0; l->mode == MODE_HTTP && i < l->n_routes; i++) {
			struct config_route *r = (struct config_route *)(uintptr_t)&l->routes[i];
			const struct config_route *site = config_route_site(r);

			/* The `public` of an application's site says nothing about the status. */
			r->has_private_status =
				leads_to_status(r, has_status) && !r->is_public &&
				!(site->is_public && leads_to_status(site, has_status));
		}
}

/* --- whom they admit --- */

bool status_routes_lacks_rule(
	const struct config_listener *l, const struct config_route *r, struct span host)
{
	return r->has_private_status &&
	       access_restricts(access_of_host(l, r, access_client_policy(l, host)),
		       ACCESS_ANY_RULE) == ACCESS_NO;
}

/* The status server neither decodes a path nor resolves its dot segments. */
bool status_routes_is_open_page(struct span path)
{
	return span_eq(path, span_str("/health")) || span_eq(path, span_str("/ready"));
}

/* Returns how the paths that the server gets begin, as far as the last rewrite shows it. */
static const char *start_of_paths(const struct config_listener *l, const struct config_route *r)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	for (size_t i = config_middleware_chain(l, r, chain); i-- > 0;) {
		const struct config_rewrite *to = &chain[i]->rewrite;

		if (to->add_prefix)
			return to->add_prefix;
		if (to->substitution.pattern)
			return to->substitution.replacement;
		if (config_rewrites_path(to))
			return to->path ? to->path : "";
	}
	return r->path;
}

bool status_routes_needs_address(
	const struct config_listener *l, const struct config_route *r, struct span host)
{
	return status_routes_lacks_rule(l, r, host) &&
	       !status_routes_is_open_page(span_str(start_of_paths(l, r)));
}
