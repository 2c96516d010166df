#include "control/routing/discovery/routers.h"

#include "control/routing/discovery/chains.h"
#include "control/routing/discovery/containers_servers.h"
#include "control/routing/discovery/hints.h"
#include "control/routing/discovery/waits.h"

#include <stdlib.h>
#include <string.h>

enum { ROUTES_MAX = 4096, RETRIES_MAX = 10, MATCH_TEXT_MAX = 256 << 10 };
enum { AWAITS_TEXT_MAX = CONFIG_NAME_MAX + sizeof("awaits = \"\"; nodes = ; ") };

/* How a router relates to a listener. A higher value takes precedence, whatever the priority. */
enum fit {
	FIT_NONE,
	FIT_FALLBACK, /* the router has no TLS, but Traefik's entry point may add it */
	FIT_EXACT,
	FIT_BLOCKS, /* a TCP router takes the names that no HTTP router lists */
};

struct router {
	struct traefik_router is;
	const struct container *container;
	const char *name, *rule;
	size_t order;
	bool is_served; /* on all of its entry points */
	const char *then, *middleware, *why;
	struct containers_backend *backend;
	struct traefik_list needs, middleware_needs;

	/* Only for ready containers; see close_unprotected(). */
	struct chain_summary summary;
	const char *service; /* NULL if it is unknown or only refuses requests */
	bool may_lack_rule;  /* it has the default rule, and an unknown label may be its own */
	const char *why_unprotected; /* it lacks the access rules of a lost router */
	const char *keeps;	     /* as in struct containers_route */
};

/* How much of the limits one container uses. */
struct share {
	size_t routes, bytes, text_before;
	bool is_second_try;
};

struct routers {
	struct router *all;
	size_t n;
	struct share used;  /* by the container that is being read */
	struct share total; /* by those before it */
};

/* --- entry points --- */

static enum fit http_fit(const struct config_docker *d, const struct traefik_router *t,
	const struct config_entrypoint *e)
{
	if (!e->tls) /* a sole plain listener is taken to be behind a proxy that terminates TLS */
		return !t->tls.on || (d->n_entrypoints == 1 && !d->has_entrypoint_tls) ? FIT_EXACT
										       : FIT_NONE;
	if (t->tls.on || d->entrypoint_tls)
		return FIT_EXACT;
	if (d->has_entrypoint_tls)
		return FIT_NONE;
	return t->entrypoints.n > 0 ? FIT_EXACT : FIT_FALLBACK;
}

/* Counts the router's entry points that mean this listener. */
static size_t count_names(const struct traefik_router *t, const struct config_entrypoint *e)
{
	size_t n = 0;

	for (size_t i = 0; i < t->entrypoints.n; i++)
		n += config_entrypoint_is_called(e, t->entrypoints.items[i]);
	return n;
}

static enum fit fit_of(const struct config_docker *d, const struct traefik_router *t,
	const struct config_entrypoint *e)
{
	if (t->entrypoints.n > 0 ? count_names(t, e) == 0 : e->is_named_only)
		return FIT_NONE;
	if (!t->is_tcp)
		return e->mode == MODE_HTTP ? http_fit(d, t, e) : FIT_NONE;
	if (e->mode == MODE_HTTP)
		return t->tls.on && e->tls ? FIT_BLOCKS : FIT_NONE;
	if (e->mode == MODE_PASSTHROUGH)
		return t->passthrough ? FIT_EXACT : FIT_NONE;
	return !t->passthrough && t->tls.on == e->tls ? FIT_EXACT : FIT_NONE;
}

/* Tests for a router that may have an access rule, and names the listener by an alias that the file does not use.
 * Dropping it could leave its path to an open route. */
static bool is_unpublished(const struct config_docker *d, const struct traefik_router *t,
	const struct config_entrypoint *e)
{
	struct config_entrypoint with_alias = *e;

	with_alias.uses_alias = e->alias[0] != '\0';
	return !t->is_tcp && t->middlewares.n > 0 && fit_of(d, t, e) == FIT_NONE &&
	       fit_of(d, t, &with_alias) == FIT_EXACT;
}

static bool has_acme(const struct config_docker *d, const struct traefik_router *t)
{
	for (size_t i = 0; i < d->n_entrypoints; i++)
		if (d->entrypoints[i].acme && fit_of(d, t, &d->entrypoints[i]) == FIT_EXACT)
			return true;
	return false;
}

static const char *needed_listener(const struct traefik_router *t)
{
	if (t->passthrough)
		return "mode = \"passthrough\"";
	if (t->is_tcp)
		return t->tls.on ? "mode = \"tcp\" and tls" : "mode = \"tcp\" and no tls";
	return t->tls.on ? "mode = \"http\" and tls" : "mode = \"http\"";
}

/* Notes where the listeners do not suit the router. Returns whether it gets TLS requests. */
static bool check_entrypoints(struct scan *r, struct router *router)
{
	const struct config_docker *d = &r->out->settings;
	const struct traefik_router *t = &router->is;
	bool has_tls = false;
	size_t n = 0;

	for (const struct config_entrypoint *e = d->entrypoints;
		e < d->entrypoints + d->n_entrypoints; e++) {
		enum fit fit = fit_of(d, t, e);

		if (fit == FIT_NONE || fit == FIT_BLOCKS)
			continue;
		n += t->entrypoints.n > 0 ? count_names(t, e) : 1;
		has_tls |= e->tls;
		if (!t->is_tcp && t->tls.on != e->tls && !d->has_entrypoint_tls)
			scan_note(r, router->container,
				"router %s has %s tls label but is served on listener %s; see "
				"discovery.docker.entrypoint_tls",
				router->name, t->tls.on ? "a" : "no", e->name);
	}
	router->is_served = n > 0 && n >= t->entrypoints.n;
	if (!router->is_served && container_is_ready(router->container))
		hints_note_entrypoints(r, router->container, router->name, t, needed_listener(t));
	if (!router->is_served)
		scan_note(r, router->container,
			"router %s is not served on %s of its entry points (%s); expected "
			"listeners in discovery.docker.entrypoint with %s",
			router->name, n ? "some" : "any",
			scan_printable(r, traefik_join(r->arena, t->entrypoints, ",")),
			needed_listener(t));
	return has_tls || t->tls.on;
}

/* --- what a router does --- */

/* Returns the keys for passHostHeader=false. */
static const char *server_as_host(
	struct scan *r, struct traefik_object *o, const struct containers_backend *b)
{
	const char *keys = "";

	for (size_t i = 0; i < r->out->n_servers; i++) {
		if (r->out->servers[i].backend != b)
			continue;
		if (keys[0])
			traefik_reject(o, "service",
				"a service with one container, because of passHostHeader=false");
		keys = arena_printf(
			r->arena, "rewrite = { host = \"%s\"; }; ", r->out->servers[i].host);
	}
	return keys;
}

/* An image can set labels, so a label may not publish this node's status. */
static const char *internal_action(struct scan *r, struct traefik_object *o, const char *reference)
{
	const char *keys = traefik_internal_service(scan_name_in(r, reference, "internal"));

	if (keys && !strstr(keys, "status_page"))
		return keys;
	traefik_fail(o, "service",
		arena_printf(r->arena, "%s is not supported%s", scan_printable(r, reference),
			keys ? " in labels; for aegislb's dashboard and metrics, add a route with "
			       "respond = { status_page = true; } to the configuration file"
			     : ""));
	return "";
}

static const char *action_of(struct scan *r, struct traefik_object *o, struct router *router)
{
	const char *name = router->is.service, *configured = scan_name_in(r, name, "file");
	const struct service *s =
		container_service_find(r, router->container, router->is.is_tcp, name);

	if (!container_is_ready(router->container)) {
		if (text_eq(name, "noop@internal") && router->is.middlewares.n == 0)
			router->why = "it blocks its requests";
		return "";
	}
	if (configured)
		return arena_printf(
			r->arena, "backend = %s; ", traefik_quote(r->arena, configured));
	if (scan_name_in(r, name, "internal"))
		return internal_action(r, o, name);
	if (!s) {
		traefik_reject(o, "service",
			"the name of one service of a running container, or BACKEND@file");
		return "";
	}
	router->why = s->why;
	router->backend = s->backend;
	if (!s->backend)
		return "";
	return arena_printf(r->arena, "backend = \"%s\"; %s", s->backend->name,
		s->backend->pass_host ? "" : server_as_host(r, o, s->backend));
}

static void apply_retry(
	struct scan *r, const struct router *router, const struct traefik_retry *retry)
{
	struct containers_backend *b = router->backend;
	struct traefik_list statuses;

	if (retry->attempts < 2)
		return;
	if (scan_name_in(r, router->is.service, "file"))
		scan_note(r, router->container,
			"router %s: retry is not applied to a backend of the file; set its retries "
			"and retry_on",
			router->name);
	if (!b)
		return;
	traefik_retry_merge(&b->retry, retry);
	statuses = traefik_status_ranges(r->arena, &b->retry.statuses);
	b->retry_keys = arena_printf(r->arena, "retries = %d; ",
		b->retry.attempts > RETRIES_MAX ? RETRIES_MAX : (int)b->retry.attempts - 1);
	if (statuses.n > 0)
		b->retry_keys = arena_printf(r->arena, "%sretry_on = %s; ", b->retry_keys,
			traefik_quote_list(r->arena, statuses));
}

static void list_needs(struct scan *r, struct router *router, const struct chain *chain)
{
	const struct container *c = router->container;

	if (r->out->n_waits == 0 || router->is.is_tcp || (!container_is_ready(c) && router->why))
		return;
	router->middleware_needs = chain->needs;
	if (router->backend)
		traefik_append(r->arena, &router->needs, router->backend->name);
	else if (container_is_ready(c) || c->awaited.n > 1)
		waits_need_service(r, &router->needs, router->is.service);
	if (!container_is_ready(c) || c->lacks_address)
		waits_need_container(r, &router->needs, c);
}

static void resolve(struct scan *r, struct traefik_object *o, struct router *router)
{
	struct chain chain = {.container = router->container,
		.is_tcp = router->is.is_tcp,
		.is_plain = !check_entrypoints(r, router),
		.owner = arena_printf(r->arena, "%s %s", router->name, router->rule)};
	const char *action = action_of(r, o, router);

	chains_build(r, router->is.middlewares, &chain);
	list_needs(r, router, &chain);
	if (chain.expected)
		traefik_reject(o, "middlewares", chain.expected);
	if (chain.hidden)
		scan_note(r, router->container,
			"router %s: the refusals of %s also get the authSigninURL or "
			"rejectStatusCode of an earlier middleware; list it first",
			router->name, scan_printable(r, chain.hidden));
	apply_retry(r, router, &chain.retry);
	if (router->container->nodes.n > 0 && text_starts(action, "backend"))
		action = arena_printf(r->arena, "%snodes = %s; ", action,
			traefik_quote_list(r->arena, router->container->nodes));
	if (router->container->spreads && !router->is.is_tcp && text_starts(action, "backend"))
		action = arena_printf(r->arena, "%sspread = true; ", action);
	router->then = arena_printf(r->arena, "%s%s", action, chain.keys);
	router->middleware = router->is.is_tcp ? NULL : chain.keys;
}

static const char *service_of(struct scan *r, const struct router *router)
{
	const char *name = router->is.service;
	const struct service *s =
		container_service_find(r, router->container, router->is.is_tcp, name);

	if (s)
		return container_backend_name(r, s->name, s->is_tcp);
	if (scan_name_in(r, name, "internal"))
		return text_eq(name, "noop@internal") ? NULL : name;
	return scan_name_in(r, name, "file");
}

static void read_router(struct scan *r, struct traefik_object o, struct router *router)
{
	const struct container *c = router->container;
	struct traefik_rule *rule = &router->is.rule;
	const char *options;

	traefik_router(&o, scan_default_rule(r, c), &router->is);
	options = router->is.tls.options;
	router->rule = traefik_string(&o, "rule");
	if (container_is_ready(c)) {
		chains_summarize(r, c, router->is.is_tcp, router->is.middlewares, &router->summary);
		router->service = service_of(r, router);
		router->may_lack_rule = !router->rule[0] && o.why;
	}
	if (router->is.tls.resolver[0] && !has_acme(&r->out->settings, &router->is))
		traefik_note(&o, "tls.certresolver",
			"the listener has no tls.acme, so its certificate files are used");
	if (rule->match && strlen(rule->match) * rule->n > MATCH_TEXT_MAX) {
		rule->match = NULL;
		rule->expected = "a shorter rule";
		traefik_reject(&o, "rule", rule->expected);
	}
	if (options[0] && !router->is.passthrough &&
		!config_docker_lists(
			r->out->settings.tls_options, scan_name_in(r, options, "file")))
		traefik_reject(
			&o, "tls.options", "NAME@file, with NAME in discovery.docker.tls_options");
	if (!o.why && !c->why)
		resolve(r, &o, router);
	if (o.why || c->why)
		router->why = o.why ? scan_why(r, c, &o) : c->why;
	hints_note_rule(r, c, router->name, &router->is);
}

static void note_namesake(
	struct scan *r, const struct routers *routers, const struct router *router)
{
	for (const struct router *other = routers->all; other < router; other++)
		if (other->is.is_tcp == router->is.is_tcp &&
			strcmp(other->name, router->name) == 0 &&
			(strcmp(other->rule, router->rule) != 0 ||
				!text_eq(other->then, router->then))) {
			scan_note(r, router->container,
				"router %s is defined differently by %s; both are kept, whereas "
				"Traefik drops both",
				router->name, other->container->name);
			return;
		}
}

/* Tests whether a ready container has the same router as an absent one. */
static bool is_replaced(const struct routers *routers, const struct router *away)
{
	for (const struct router *x = routers->all; container_is_ready(x->container); x++)
		if (!x->is.is_tcp && strcmp(x->name, away->name) == 0 &&
			strcmp(x->rule, away->rule) == 0)
			return true;
	return false;
}

static bool is_exceeded(const struct scan *r, const struct share *used)
{
	return used->routes > ROUTES_MAX / SCAN_SHARE ||
	       used->bytes + r->text_size - used->text_before > CONFIG_TEXT_MAX / SCAN_SHARE;
}

/* Counts the router's routes. On the second try, it closes whole paths and keeps those that fit. */
static void charge(struct scan *r, struct share *used, struct router *router)
{
	const struct config_docker *d = &r->out->settings;
	struct traefik_rule *rule = &router->is.rule;
	size_t listeners = 0, n = 0;
	size_t size = strlen(router->why ? router->why : router->then) +
		      strlen(router->container->name) +
		      strlen(traefik_acme_keys(r->arena, &router->is.tls));

	if (router->backend && router->backend->retry_keys)
		size += strlen(router->backend->retry_keys);
	if (used->is_second_try) {
		rule->expected = rule->match ? router->why : rule->expected;
		rule->match = NULL;
	}
	for (size_t i = 0; i < d->n_entrypoints; i++)
		listeners += fit_of(d, &router->is, &d->entrypoints[i]) != FIT_NONE ||
			     is_unpublished(d, &router->is, &d->entrypoints[i]);
	for (; n < rule->n && !is_exceeded(r, used); n++) {
		used->routes += listeners;
		used->bytes += listeners * (size + strlen(traefik_rule_keys(r->arena, rule, n)));
	}
	rule->n = n;
}

static void read_protocol(
	struct scan *r, const struct container *c, bool is_tcp, struct routers *routers)
{
	const char *prefix = is_tcp ? "tcp.routers" : "http.routers";
	struct traefik_list names = scan_names(r, c, prefix);

	if (names.n == 0 && !is_tcp && c->has_http) {
		if (r->out->settings.default_rule[0])
			traefik_append(r->arena, &names, c->normal);
		else
			scan_note(r, c,
				"has no label traefik.http.routers.NAME.rule; expected one such as "
				"Host(`example.com`)");
	}
	if (routers->n + names.n > SCAN_OBJECTS_MAX) {
		scan_note(r, c,
			"all containers together have more than %d routers; this container is not "
			"served",
			SCAN_OBJECTS_MAX);
		scan_mark_limit(r, c);
		return;
	}
	for (size_t i = 0; i < names.n && !is_exceeded(r, &routers->used); i++) {
		struct router *router = &routers->all[routers->n++];

		*router = (struct router){.container = c,
			.name = scan_printable(r, names.items[i]),
			.order = routers->n};
		read_router(r, scan_object(r, c, prefix, names.items[i]), router);
		if (container_is_ready(c))
			note_namesake(r, routers, router);
		else if (is_replaced(routers, router))
			router->is.rule.n = 0;
		charge(r, &routers->used, router);
	}
}

static void read_routers(
	struct scan *r, const struct container *c, struct routers *routers, bool is_second_try)
{
	routers->used = (struct share){.text_before = r->text_size, .is_second_try = is_second_try};
	read_protocol(r, c, false, routers);
	if (container_is_ready(c))
		read_protocol(r, c, true, routers);
	routers->total.routes += routers->used.routes;
	routers->total.bytes += routers->used.bytes;
}

/* Reads the routers again, closed, if the container exceeds its share. */
static void read_container(struct scan *r, struct container *c, struct routers *routers)
{
	size_t n_middleware = r->out->middleware.n, n_notes = r->out->notes.n;
	struct routers before = *routers;

	read_routers(r, c, routers, false);
	if (c->nodes.n > 0 && routers->n == before.n)
		scan_note(r, c,
			"aegislb.nodes: not applied: the container has no router; set nodes on its "
			"site");
	if (c->spreads && routers->n == before.n)
		scan_note(r, c,
			"aegislb.spread: not applied: the container has no router; "
			"set spread on its site");
	if (!is_exceeded(r, &routers->used))
		return;
	r->out->middleware.n = n_middleware;
	r->out->notes.n = r->out->noted_containers.n = n_notes;
	r->text_size = routers->used.text_before;
	*routers = before;
	scan_note(r, c,
		"needs more than %d routes or 1 MiB of settings; routes beyond that are skipped, "
		"the others closed",
		ROUTES_MAX / SCAN_SHARE);
	c->why = r->last_note;
	read_routers(r, c, routers, true);
}

/* Absent containers get only the room that the ready ones leave. */
static void read_away(struct scan *r, const struct container *c, struct routers *routers)
{
	size_t n_middleware = r->out->middleware.n;
	struct routers before = *routers;

	read_routers(r, c, routers, false);
	if (!is_exceeded(r, &routers->used) && routers->total.routes <= ROUTES_MAX &&
		r->text_size + routers->total.bytes <= CONFIG_TEXT_MAX / 2 &&
		before.n + scan_names(r, c, "http.routers").n < SCAN_OBJECTS_MAX)
		return;
	r->out->middleware.n = n_middleware;
	r->text_size = routers->used.text_before;
	*routers = before;
	scan_note(r, &(struct container){.name = c->name},
		"its routers are not kept while it is not running, because of the limits of %d "
		"routes and 2 MiB of settings; "
		"remove unused containers",
		ROUTES_MAX);
}

/* --- lost routers, which get no route, not even a closed one, for some of their requests --- */

static bool has_listener(const struct config_docker *d, const struct traefik_router *t)
{
	for (size_t i = 0; i < d->n_entrypoints; i++) {
		enum fit fit = fit_of(d, t, &d->entrypoints[i]);

		if (fit == FIT_EXACT || fit == FIT_FALLBACK ||
			is_unpublished(d, t, &d->entrypoints[i]))
			return true;
	}
	return false;
}

/* Tests for HOST:PORT beside the same place with HOST, which gets the requests for both. */
static bool only_adds_port(const struct traefik_rule *rule, const struct traefik_place *place)
{
	size_t n = strcspn(place->host, ":");

	for (const struct traefik_place *p = rule->places; p < rule->places + rule->n; p++)
		if (place->host[n] && strlen(p->host) == n &&
			strncasecmp(p->host, place->host, n) == 0 &&
			text_eq(p->path, place->path) && p->exact == place->exact)
			return true;
	return false;
}

/* Returns what the rule of a lost router should be, or NULL if the router is not lost. */
static const char *why_lost(struct scan *r, const struct router *router)
{
	const struct traefik_rule *rule = &router->is.rule;

	if (router->may_lack_rule)
		return "a rule such as Host(`example.com`)";
	for (size_t i = 0; i < rule->n; i++) {
		const struct traefik_place *place = &rule->places[i];

		if (rule->expected && !place->host[0])
			return rule->expected;
		if (router->is.is_tcp && !router->is.tls.on && place->host[0])
			return "HostSNI(`*`) on a router without TLS";
		if (!only_adds_port(rule, place) &&
			!config_discovered_gets_route(traefik_rule_keys(r->arena, rule, i)))
			return "valid host names and conditions";
	}
	return rule->n == 0 ? rule->expected : NULL;
}

/* Tests whether `open` leads to the router's service without all of its access rules. If that service is
 * unknown, it may be any of the container's. */
static bool is_way_around(const struct router *open, const struct router *router)
{
	struct traefik_list rules = router->summary.access_rules;

	if (open->why || open->why_unprotected || !open->service ||
		open->is.is_tcp != router->is.is_tcp)
		return false;
	if (router->service ? !text_eq(open->service, router->service)
			    : open->container != router->container)
		return false;
	for (size_t i = 0; i < rules.n; i++)
		if (!containers_list_has(open->summary.access_rules, rules.items[i]))
			return true;
	return false;
}

/* If the router is lost, marks the routers that could serve its requests without its access rules. */
static void close_unprotected(struct scan *r, struct routers *routers, const struct router *router)
{
	struct router *x = routers->all, *end = routers->all + routers->n;
	const char *expected;

	if (router->summary.access_rules.n == 0 || !has_listener(&r->out->settings, &router->is))
		return;
	while (x < end && !is_way_around(x, router))
		x++;
	expected = x < end ? why_lost(r, router) : NULL;
	if (!expected)
		return;
	scan_note(r, router->container,
		"router %s has an unusable rule, so the routers of its service that lack its login "
		"or "
		"allow list are closed; correct the label traefik.%s.routers.%s.rule (expected "
		"%s), and "
		"recreate the container",
		router->name, router->is.is_tcp ? "tcp" : "http", router->name, expected);
	for (; x < end; x++)
		if (is_way_around(x, router))
			x->why_unprotected = r->last_note;
}

/* Lists the hosts on which `open` could serve the requests of a router with access rules for the same service. */
static void find_kept_hosts(struct scan *r, const struct routers *routers, struct router *open)
{
	const struct traefik_rule *rule = &open->is.rule;
	struct traefik_list hosts = {0};

	for (const struct router *x = routers->all; x < routers->all + routers->n; x++) {
		if (x->summary.access_rules.n == 0 ||
			(rule->n == 1 && x->is.priority > open->is.priority) ||
			!is_way_around(open, x))
			continue;
		for (const struct traefik_place *p = rule->places; p < rule->places + rule->n; p++)
			if (traefik_rule_has_host(&x->is.rule, p->host) &&
				!containers_list_has(hosts, p->host))
				traefik_append(r->arena, &hosts, p->host);
	}
	open->keeps = hosts.n > 0 ? traefik_quote_list(r->arena, hosts) : NULL;
}

/* Tests whether the router may be there only to redirect the listener's requests. Middleware of the file
 * may be the redirect to a listener with TLS. */
static bool may_redirect(const struct config_docker *d, const struct router *router,
	const struct config_entrypoint *e)
{
	bool has_tls = false;

	for (size_t i = 0; i < d->n_entrypoints; i++)
		has_tls |= d->entrypoints[i].tls;
	if (router->is.is_tcp)
		return false;
	if (router->summary.redirect == TRAEFIK_REDIRECT_REGEX)
		return true;
	return !e->tls && (router->summary.redirect == TRAEFIK_REDIRECT_SCHEME ||
				  (router->summary.uses_file && has_tls));
}

/* --- routes --- */

/* A replica that lacks only its server must not close the others. */
static int strictness(const struct router *router)
{
	return 2 * (2 * router->is.tls.on + (router->is.middlewares.n > 0 || !router->then)) +
	       !router->why;
}

/* Traefik does not define the order of equal priorities. The stricter router comes first. */
static int by_priority(const void *a, const void *b)
{
	const struct router *x = a, *y = b;

	if (x->is.priority != y->is.priority)
		return x->is.priority > y->is.priority ? -1 : 1;
	if (strictness(x) != strictness(y))
		return strictness(y) - strictness(x);
	if (x->container != y->container && !text_eq(x->container->name, y->container->name))
		return strcmp(x->container->name, y->container->name);
	return (x->order > y->order) - (x->order < y->order);
}

static const char *first_need(const struct containers_route *route)
{
	return route->needs.n > 0 ? route->needs.items[0] : "";
}

static bool add_route(struct scan *r, const struct router *router, struct containers_route route)
{
	const char *retry = route.backend ? route.backend->retry_keys : NULL;
	struct containers *out = r->out;

	for (const struct containers_route *other = out->routes;
		other < out->routes + out->n_routes; other++) {
		if (other->entrypoint != route.entrypoint || strcmp(other->when, route.when) != 0)
			continue;
		if (other->keeps && route.protects) /* `other` needs this route's rules */
			continue;
		/* An absent container's route hides only its like. */
		if (other->away &&
			!(text_eq(other->away, route.away) && text_eq(other->then, route.then) &&
				!other->why == !route.why &&
				text_eq(first_need(other), first_need(&route))))
			continue;
		if (!text_eq(other->then, route.then))
			scan_note(r, router->container,
				"router %s: %s: router %s takes precedence on listener %s",
				router->name, other->container->name, other->router,
				route.entrypoint->name);
		return true;
	}
	if (out->n_routes == ROUTES_MAX ||
		!scan_reserve(
			r, strlen(route.when) + strlen(route.acme) + strlen(route.container->name) +
				   (retry ? strlen(retry) : 0) +
				   (route.keeps ? strlen(route.keeps) + sizeof("keeps = ; ") : 0) +
				   (route.nodes ? strlen(route.nodes) : 0) +
				   (route.needs.n + route.middleware_needs.n > 0 ? AWAITS_TEXT_MAX
										 : 0) +
				   strlen(route.why ? route.why : route.then))) {
		scan_note(r, router->container,
			"all containers together have more than %d routes (one for each host, path "
			"and entry point of a router) or 4 MiB of settings; router %s and all "
			"later "
			"ones are not served",
			ROUTES_MAX, router->name);
		scan_mark_limit(r, router->container);
		return false;
	}
	out->routes[out->n_routes++] = route;
	return true;
}

static bool has_http_router(struct scan *r, const struct routers *routers,
	const struct config_entrypoint *e, const char *host)
{
	for (const struct router *x = routers->all; x < routers->all + routers->n; x++)
		if (!x->is.is_tcp && container_is_ready(x->container) &&
			traefik_rule_has_host(&x->is.rule, host) &&
			fit_of(&r->out->settings, &x->is, e) == FIT_EXACT)
			return true;
	return false;
}

static bool protects(struct scan *r, const struct router *router)
{
	struct chain_summary summary = {0};

	if (!router->is.is_tcp)
		chains_summarize(r, router->container, false, router->is.middlewares, &summary);
	return summary.access_rules.n > 0;
}

static bool add_routes(struct scan *r, const struct routers *routers, const struct router *router,
	const struct config_entrypoint *e, enum fit fit)
{
	const struct traefik_rule *rule = &router->is.rule;
	struct containers_route route = {.entrypoint = e,
		.container = router->container,
		.router = router->name,
		.then = router->then,
		.middleware = router->middleware,
		.protects = protects(r, router),
		.keeps = router->keeps,
		.away = fit == FIT_NONE				? CONFIG_ROUTER_UNPUBLISHED
			: container_is_ready(router->container) ? NULL
								: CONFIG_CONTAINERS_AWAY,
		.acme = e->acme && fit != FIT_BLOCKS ? traefik_acme_keys(r->arena, &router->is.tls)
						     : "",
		.backend = router->backend};
	const char *why = router->why;

	if (fit != FIT_NONE && router->needs.n + router->middleware_needs.n > 0) {
		if (router->container->nodes.n > 0)
			route.nodes = traefik_quote_list(r->arena, router->container->nodes);
		route.needs = router->needs;
		route.middleware_needs = router->middleware_needs;
	}
	/* Its redirects keep working, and any other request gets 503. */
	if (router->why_unprotected && may_redirect(&r->out->settings, router, e))
		route.then = arena_printf(
			r->arena, "respond = { status = 503; }; %s", router->middleware);
	else if (router->why_unprotected && fit != FIT_NONE)
		why = router->why_unprotected;
	if (fit == FIT_BLOCKS)
		why = arena_printf(r->arena, "%s: router %s needs a listener with %s",
			router->container->name, router->name, needed_listener(&router->is));
	route.why = why ? traefik_quote(r->arena, why) : NULL;
	for (size_t i = 0; i < rule->n; i++) {
		const char *host = rule->places[i].host;

		if (fit == FIT_BLOCKS &&
			(router->is_served || has_http_router(r, routers, e, host)))
			continue;
		/* One bad router must not close every host. */
		if ((rule->expected && !host[0]) ||
			(fit == FIT_BLOCKS && (!host[0] || host[0] == '*'))) {
			scan_note(r, router->container,
				"router %s names no host to close, so OTHER ROUTES MAY SERVE ITS "
				"REQUESTS",
				router->name);
			continue;
		}
		route.when = traefik_rule_keys(r->arena, rule, i);
		if (!add_route(r, router, route))
			return false;
	}
	return true;
}

/* Stopping at a limit exposes nothing, because no later route could have hidden an earlier one. */
static void add_entrypoint(
	struct scan *r, const struct routers *routers, const struct config_entrypoint *e)
{
	const struct config_docker *d = &r->out->settings;

	for (enum fit turn = FIT_BLOCKS; turn > FIT_NONE; turn--)
		for (const struct router *x = routers->all; x < routers->all + routers->n; x++) {
			enum fit fit = fit_of(d, &x->is, e);

			if ((is_unpublished(d, &x->is, e) ? FIT_EXACT : fit) == turn &&
				!add_routes(r, routers, x, e, fit))
				return;
		}
}

void routers_read(struct scan *r)
{
	struct routers routers = {
		.all = arena_array(r->arena, SCAN_OBJECTS_MAX, sizeof(struct router))};

	r->out->routes = arena_array(r->arena, ROUTES_MAX, sizeof(*r->out->routes));
	for (size_t i = 0; i < r->n; i++)
		read_container(r, &r->all[i], &routers);
	for (size_t i = r->n; i < r->n_routed; i++)
		read_away(r, &r->all[i], &routers);
	for (size_t i = 0; i < routers.n; i++)
		close_unprotected(r, &routers, &routers.all[i]);
	for (size_t i = 0; i < routers.n; i++)
		if (traefik_is_for_whole_hosts(&routers.all[i].is))
			find_kept_hosts(r, &routers, &routers.all[i]);
	qsort(routers.all, routers.n, sizeof(*routers.all), by_priority);
	for (size_t i = 0; i < r->out->settings.n_entrypoints; i++)
		add_entrypoint(r, &routers, &r->out->settings.entrypoints[i]);
}
