/* Compares a container's router with a route of the file that takes its requests. */
#include "explain/access/internal.h"

#include "config/discovered/discovery.h"
#include "runtime/access/inherited.h"
#include "runtime/access/routers.h"

/* --- middleware --- */

/* Returns the name that the labels use. Discovery appends a hash of the settings, which include secrets. */
static const char *label_of(struct audit *s, const struct config_middleware *m)
{
	const char *name = m->name ? m->name : "";

	if (!text_starts(name, CONFIG_DISCOVERED_PREFIX))
		return arena_printf(s->scratch, "%s@file", name);
	name += strlen(CONFIG_DISCOVERED_PREFIX);
	return arena_printf(s->scratch, "%.*s", (int)strcspn(name, "."), name);
}

/* Lists the router's rules that the site does not keep, each after ", ". */
static const char *ignored_middleware(
	struct audit *s, struct route_ref router, struct route_ref site)
{
	struct access_comparison c = {audit_rules(site), audit_rules(router), ACCESS_AS_STRICT, 0};
	struct match_input in = sample_input(s->sample, site.listener);
	struct added_rules kept = {0};
	struct access_rule rule;
	const char *list = "";

	if (access_keeps_router(site.route, router.route, &in))
		inherited_put(&kept, site.route, router.route, &in);
	for (size_t at = 0; access_next(&c.want, &at, &rule);)
		if (rule.group && !added_rules_include(&kept, &rule) &&
			access_keeps(&c, &rule) != ACCESS_YES)
			list = arena_printf(s->scratch, "%s, middleware \"%s\" (%s)", list,
				label_of(s, rule.group), access_rule_name(rule.kind));
	audit_spend(s, c.steps * WORK_LOOK);
	return list;
}

/* Middleware that did not load cannot be compared, so any login or allow list stands in for it. */
static bool lacks_unknown_rule(struct route_ref router, struct route_ref site)
{
	return router.route->has_unknown_rules &&
	       access_restricts(audit_rules(site), ACCESS_ANY_RULE) != ACCESS_YES &&
	       !config_route_site(site.route)->is_public;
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

/* Tests whether the site keeps a ClientIP() rule that refuses s->sample, and notes that. */
static bool is_refused(struct audit *s, struct route_ref site)
{
	struct match_input in = sample_input(s->sample, site.listener);
	struct added_rules kept;

	added_rules_find(&kept, site.route, &in);
	for (size_t i = 0; i < kept.n; i++)
		if (!kept.all[i].rule.group) {
			audit_add_note(s, site, &kept.all[i]);
			return true;
		}
	return false;
}

/* Makes s->sample a request that the site serves, and that only ClientIP() keeps from the container. */
static bool evades_client_rule(
	struct audit *s, struct route_ref router, struct route_ref site, struct sample_plan plan)
{
	struct clients clients = {{sample_stranger}, 1};
	struct audit_sample *v = s->sample;

	audit_clients_of_condition(&clients, router.route->match);
	if (clients.n == 1)
		return false;
	audit_clients_of_condition(&clients, site.route->match);
	audit_clients_of_lists(&clients, site, ANNOUNCED_RULE_ALLOW, CLIENTS_MAX);
	for (unsigned n = 0; audit_spend(s, WORK_TRY) && sample_make(v, &plan, n); n++) {
		if (!is_for_router(s, router, &clients))
			continue;
		for (size_t i = 0; i < clients.n && audit_spend(s, WORK_LOOK); i++) {
			v->client = clients.all[i];
			if (audit_admits(site, &v->client) &&
				!sample_matches(v, router.listener, router.route) &&
				!audit_labels_serve(s, router.listener, router.route) &&
				sample_route(v, site.listener, &plan) == site.route &&
				!is_refused(s, site))
				return true;
		}
	}
	return false;
}

/* --- reports --- */

static void add_override(struct audit *s, struct route_ref router, struct route_ref site,
	const char *host, const char *result, const char *fix)
{
	audit_add(s, FINDING_OVERRIDE,
		(struct config_place){.file = site.route->file, .line = (unsigned)site.route->line},
		host ? host : "*",
		arena_printf(s->scratch,
			"this route replaces a router of container %s, and %s; %s here and "
			"reload, or remove the label%s",
			audit_container(router.route), result, fix, audit_mark_advice(site)));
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
	is_replaced = access_covers_router(site.route, router.route) &&
		      takes_requests(s, router, site, plan);
	if (is_replaced && lacks_unknown_rule(router, site)) {
		struct match_input in = sample_input(s->sample, site.listener);

		add_override(s, router, site, host,
			access_keeps_router(site.route, router.route, &in)
				? "responds with 503, because the router is closed and may have an "
				  "access rule"
				: "ignores middleware that cannot be applied and may be an access "
				  "rule",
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
	add_override(s, router, site, host, arena_printf(s->scratch, "ignores %s", ignored + 2),
		"copy the label's settings");
	return true;
}
