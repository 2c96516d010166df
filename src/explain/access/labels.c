/* Pairs the routers of containers with the routes of the file. Labels cannot say `public = true`, so
 * whatever they leave open among themselves counts as intended. */
#include "explain/access/internal.h"

#include "config/routing/check.h"
#include "runtime/route.h"

#include <stdio.h>

bool audit_is_router(struct route_ref w)
{
	return route_is_discovered(w.listener, (int)(w.route - w.listener->routes));
}

const char *audit_container(const struct config_route *router)
{
	return router->container ? router->container : "(unknown)";
}

static const char *host_of(const struct config_route *router)
{
	return router->n_names > 0 ? router->names[0] : NULL;
}

bool audit_names_host_of(const struct config_route *r, const struct config_route *router)
{
	return route_has_exact_host(r, host_of(router));
}

/* --- what the labels intend --- */

bool audit_labels_serve(
	const struct audit *s, const struct config_listener *l, const struct config_route *router)
{
	const struct config_route *found = sample_router(s->sample, l);

	return found && audit_share_servers(s, found, router);
}

static bool is_redirected(const struct audit_sample *v, struct route_ref w)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];
	char url[sizeof("https://") + sizeof(v->host) + sizeof(v->target)];

	snprintf(url, sizeof(url), "%s://%s%s", w.listener->tls ? "https" : "http", v->host,
		v->target);
	for (size_t i = config_middleware_chain(w.listener, w.route, chain); i-- > 0;) {
		const struct config_substitution *to = &chain[i]->redirect.substitution;

		if (config_middleware_redirects(chain[i], w.route->has_tls) &&
			regex_match(to->pattern, span_str(url)) == REGEX_MATCH)
			return true;
	}
	return false;
}

bool audit_labels_intend(
	struct audit *s, struct route_ref restricted, struct route_ref open, const char *host)
{
	struct audit_sample *v = s->sample;
	const struct config_route *router = sample_router(v, open.listener), *taken;
	char own[sizeof(v->host)];

	if (audit_is_router(restricted) && router == restricted.route)
		return false;
	if (audit_is_router(restricted) && audit_labels_serve(s, open.listener, restricted.route) &&
		!is_redirected(v, (struct route_ref){open.listener, router}) &&
		audit_evaded(restricted, (struct route_ref){open.listener, router}, &v->client) !=
			ACCESS_NOTHING)
		return true;

	/* See what the same request meets on the restricted route's host and listener. */
	memcpy(own, v->host, sizeof(own));
	sample_host(host, v->host);
	router = sample_router(v, restricted.listener);
	taken = sample_route(v, restricted.listener, &(struct sample_plan){0});
	memcpy(v->host, own, sizeof(own));
	if (audit_is_router(restricted))
		return router && router != restricted.route;
	return !router || taken != restricted.route || is_redirected(v, open) ||
	       audit_evaded((struct route_ref){restricted.listener, router}, open, &v->client) !=
		       ACCESS_NOTHING;
}

/* --- pairs --- */

/* A list of one listener's routers with the same backend. */
struct sibling {
	const struct sibling *next;
	const struct config_route *route;
};

/* A router for noop@internal looks like a block, but usually only carries a redirect. */
static bool protects_servers(const struct config_route *router)
{
	return config_route_has_backends(router) && access_has_rule(router->rules);
}

/* Tries each as the restricted one. Both serve the pattern `host`. */
static void try_site(struct audit *s, struct route_ref router, struct route_ref site,
	const char *host, const struct sibling *siblings)
{
	bool is_local = site.listener == router.listener;

	/* A wider route to other servers is a default, and reveals nothing of the container. The
	 * servers of a closed router are unknown. */
	if (!audit_share_servers(s, router.route, site.route) &&
		!((router.route->closed || text_starts(site.route->path, router.route->path)) &&
			audit_names_host_of(site.route, router.route)))
		return;
	if (!(is_local && audit_check_override(s, router, site, host)) &&
		protects_servers(router.route))
		audit_try_pair(s, router, site, host);
	/* On the site's own hosts, config/access/protected_routes.h keeps routers from protected paths. */
	for (; siblings && is_local && audit_is_restricted(site) && audit_spend(s, WORK_LOOK);
		siblings = siblings->next)
		if (!audit_has_host(s, site.route, host_of(siblings->route)))
			audit_try_pair(s, site,
				(struct route_ref){router.listener, siblings->route}, host);
}

/* Tries the routes for the router's host pattern, and for less specific ones. */
static void try_wider_hosts(struct audit *s, struct route_ref router,
	const struct config_listener *l, const struct sibling *siblings)
{
	const char *host = host_of(router.route);

	for (int at = audit_first_host(l, host); at >= 0; at = l->hosts[at].next) {
		const struct config_host *h = &l->hosts[at];

		for (size_t i = 0; i < h->n_routes - h->n_discovered && audit_spend(s, WORK_LOOK);
			i++)
			try_site(s, router, (struct route_ref){l, &l->routes[h->routes[i]]}, host,
				siblings);
	}
}

static void try_narrower_hosts(
	struct audit *s, struct route_ref router, const struct sibling *siblings)
{
	const char *host = host_of(router.route);

	if (host && host[0] != '*')
		return;
	for (struct route_ref w = {0}; audit_next(s->config, &w) && audit_spend(s, WORK_LOOK);)
		for (size_t i = 0; i < w.route->n_names; i++)
			if (!text_eq(w.route->names[i], host) &&
				audit_has_host(s, router.route, w.route->names[i]))
				try_site(s, router, w, w.route->names[i], siblings);
}

void audit_find_in_labels(struct audit *s, const struct config_listener *l)
{
	const struct config *c = s->config;
	const struct config_route *routers = l->routes + l->n_routes - l->n_discovered;
	struct sibling *all = arena_array(s->scratch, l->n_discovered, sizeof(*all));
	const struct sibling **by_backend =
		arena_array(s->scratch, c->n_backends, sizeof(struct sibling *));

	for (size_t i = 0; i < l->n_discovered; i++) {
		if (routers[i].backend == CONFIG_NO_BACKEND)
			continue;
		all[i] = (struct sibling){by_backend[routers[i].backend], &routers[i]};
		by_backend[routers[i].backend] = &all[i];
	}
	for (size_t i = 0; i < l->n_discovered; i++) {
		const struct sibling *siblings =
			all[i].route ? by_backend[routers[i].backend] : NULL;
		struct route_ref router = {l, &routers[i]};

		if (config_route_lacks_container(&routers[i])) /* its labels may be long outdated */
			continue;
		for (size_t k = 0; k < c->n_listeners; k++)
			if (c->listeners[k].mode == MODE_HTTP)
				try_wider_hosts(s, router, &c->listeners[k], siblings);
		try_narrower_hosts(s, router, siblings);
	}
}
