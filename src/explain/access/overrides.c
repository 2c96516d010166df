/* Compares a container's router with a route of the file that takes its requests. */
#include "explain/access/internal.h"

#include "config/access/access.h"
#include "config/discovery.h"
#include "config/middleware/type.h"
#include "config/users.h"

/* --- middleware --- */

static bool have_same_rate(
	const struct config_request_limit *a, const struct config_request_limit *b)
{
	return a->rate.count * b->rate.per_ms == b->rate.count * a->rate.per_ms &&
	       a->rate.burst == b->rate.burst && a->by == b->by &&
	       config_digest_header("by", a->header) == config_digest_header("by", b->header);
}

/* Three digests include settings for whose sake a site replaces a router, such as `store`. */
static bool is_same(
	const struct config_middleware *a, const struct config_middleware *b, size_t type)
{
	switch (config_middleware_types[type]->kind) {
	case ANNOUNCED_RULE_AUTH:
		return users_digest(a->auth.users) == users_digest(b->auth.users);
	case ANNOUNCED_RULE_FORWARD_AUTH:
		return text_eq(a->forward_auth.url, b->forward_auth.url);
	case ANNOUNCED_RULE_RATE_LIMIT:
		return have_same_rate(&a->limit, &b->limit);
	default:
		return a->digests[type] == b->digests[type];
	}
}

static bool repeats(struct route_ref site, const struct config_middleware *m, size_t type)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	for (size_t i = config_middleware_chain(site.listener, site.route, chain); i-- > 0;)
		if (chain[i]->digests[type] && is_same(chain[i], m, type))
			return true;
	return false;
}

/* An address list need not be repeated if the site admits nobody whom it refuses. */
static bool keeps(
	struct audit *s, struct route_ref site, const struct config_middleware *m, size_t type)
{
	if (repeats(site, m, type))
		return true;
	switch (config_middleware_types[type]->kind) {
	case ANNOUNCED_RULE_ALLOW:
		return audit_is_as_strict(s, site, m->allow_set, NULL);
	case ANNOUNCED_RULE_DENY:
		return audit_is_as_strict(s, site, NULL, m->deny_set);
	default:
		return false;
	}
}

/* Returns the name that the labels use. Discovery appends a hash of the settings, which include secrets. */
static const char *label_of(struct audit *s, const struct config_middleware *m)
{
	const char *name = m->name ? m->name : "";

	if (!text_starts(name, CONFIG_DISCOVERED_PREFIX))
		return arena_printf(s->scratch, "%s@file", name);
	name += strlen(CONFIG_DISCOVERED_PREFIX);
	return arena_printf(s->scratch, "%.*s", (int)strcspn(name, "."), name);
}

/* Lists the router's guards that the site does not keep, each after ", ". */
static const char *ignored_middleware(
	struct audit *s, struct route_ref router, struct route_ref site)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(router.listener, router.route, chain);
	const char *list = "";

	for (size_t i = 0; i < n; i++)
		for (size_t type = 0; type < config_n_types; type++)
			if (chain[i]->digests[type] && !keeps(s, site, chain[i], type))
				list = arena_printf(s->scratch, "%s, middleware \"%s\" (%s)", list,
					label_of(s, chain[i]),
					access_rule_name(config_middleware_types[type]->kind));
	return list;
}

/* Middleware that did not load cannot be compared, so any login or allow list stands in for it. */
static bool drops_unknown_guard(struct route_ref router, struct route_ref site)
{
	return router.route->closed_by == CLOSED_BY_MIDDLEWARE && !audit_has_login(site) &&
	       !audit_has_allow_list(site) && !config_route_site(site.route)->is_public;
}

/* --- requests --- */

/* Tests whether the site takes a request that the labels give to the router. */
static bool takes_requests(
	struct audit *s, struct route_ref router, struct route_ref site, struct sample_plan plan)
{
	bool has_example = false;

	for (unsigned n = 0; audit_spend(s, WORK_TRY) && sample_make(s->sample, &plan, n); n++) {
		if (sample_router(s->sample, router.listener) != router.route)
			continue;
		if (sample_route(s->sample, site.listener, &plan) == site.route)
			return true;
		has_example = true;
	}
	/* No example meets a rule with a secret. The file wins a tie, though. */
	return !has_example && !site.route->match && site.route->priority >= 0 &&
	       audit_names_host_of(site.route, router.route) &&
	       text_eq(site.route->path, router.route->path);
}

/* Tests whether the labels give s->sample to the router if one of the clients sends it. */
static bool is_for_router(struct audit *s, struct route_ref router, const struct clients *clients)
{
	for (size_t i = 0; i < clients->n && audit_spend(s, WORK_LOOK); i++) {
		s->sample->client = clients->all[i];
		if (sample_router(s->sample, router.listener) == router.route)
			return true;
	}
	return false;
}

/* Makes s->sample a request that the site serves, and that only ClientIP() keeps from the container. */
static bool evades_client_rule(
	struct audit *s, struct route_ref router, struct route_ref site, struct sample_plan plan)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];
	struct clients clients = {{sample_stranger}, 1};
	struct audit_sample *v = s->sample;

	audit_clients_of_condition(&clients, router.route->match);
	if (clients.n == 1)
		return false;
	audit_clients_of_condition(&clients, site.route->match);
	for (size_t i = config_middleware_chain(site.listener, site.route, chain); i-- > 0;)
		audit_clients_of_networks(&clients, chain[i]->allow, chain[i]->n_allow);
	for (unsigned n = 0; audit_spend(s, WORK_TRY) && sample_make(v, &plan, n); n++) {
		if (!is_for_router(s, router, &clients))
			continue;
		for (size_t i = 0; i < clients.n && audit_spend(s, WORK_LOOK); i++) {
			v->client = clients.all[i];
			if (audit_admits(site, &v->client) &&
				!sample_matches(v, router.listener, router.route) &&
				!audit_labels_serve(s, router.listener, router.route) &&
				sample_route(v, site.listener, &plan) == site.route)
				return true;
		}
	}
	return false;
}

/* --- reports --- */

/* Tests whether the site is for all of the router's requests, and not an exception for some. */
static bool covers(const struct config_route *site, const struct config_route *router)
{
	size_t n = strlen(site->path) - text_ends(site->path, "/");

	return strncmp(site->path, router->path, n) == 0 && (!site->exact || router->exact) &&
	       (!site->match || router->match);
}

static void add_override(struct audit *s, struct route_ref router, struct route_ref site,
	const char *host, const char *ignored, const char *fix)
{
	audit_add(s, FINDING_OVERRIDE,
		(struct config_place){.file = site.route->file, .line = (unsigned)site.route->line},
		host ? host : "*",
		arena_printf(s->scratch,
			"this route replaces a router of container %s, and ignores %s; %s here and "
			"reload, or remove the label%s",
			audit_container(router.route), ignored, fix, audit_mark_advice(site)));
}

bool audit_check_override(
	struct audit *s, struct route_ref router, struct route_ref site, const char *host)
{
	struct sample_plan plan = {
		.host = host, .client = sample_stranger, .routes = {router.route, site.route}};
	const char *a = router.route->path, *b = site.route->path, *ignored;
	bool is_replaced;

	if (site.route->is_public || !config_route_has_backends(site.route) ||
		strncasecmp(a, b, strnlen(a, strlen(b))) != 0)
		return false;
	is_replaced = covers(site.route, router.route) && takes_requests(s, router, site, plan);
	if (is_replaced && drops_unknown_guard(router, site)) {
		add_override(s, router, site, host,
			"middleware that cannot be applied and may be an access rule",
			"add a login or an allow list");
		return true;
	}
	ignored = is_replaced ? ignored_middleware(s, router, site) : "";
	if (!is_replaced && config_route_site(site.route)->is_public)
		return false;
	if (evades_client_rule(s, router, site, plan))
		ignored = arena_printf(s->scratch, "%s, the ClientIP() rule", ignored);
	if (!ignored[0])
		return false;
	if (!is_replaced) {
		audit_add_sample(s, site, false,
			arena_printf(s->scratch,
				"gets past the ClientIP() rule of container %s; protect that "
				"path with allow%s",
				audit_container(router.route), audit_mark_advice(site)));
		return true;
	}
	add_override(s, router, site, host, ignored + 2, "copy the label's settings");
	return true;
}
