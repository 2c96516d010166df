#include "control/routing/discovery/hints.h"

#include "control/routing/discovery/show.h"
#include "net/local_addr.h"

#include <string.h>
#include <strings.h>

enum { HINTS_MAX = 256, RULES_MAX = 16, RULE_BYTES_MAX = 4096, HOSTS_MAX = 64 };

struct containers_hint {
	struct containers_hint *next;
	unsigned number;
	struct problem kind;
	const char *container, *text;
	struct traefik_list hosts;
};

/* --- while the list is read --- */

static bool is_full(const struct scan *r)
{
	return r->out->hints && r->out->hints->number == HINTS_MAX;
}

static void add_hosts(struct scan *r, struct traefik_list *hosts, const struct traefik_rule *rule)
{
	for (size_t i = 0; i < rule->n && hosts->n < HOSTS_MAX; i++)
		if (rule->places[i].host[0] && !text_eq(rule->places[i].host, "*"))
			traefik_append(r->arena, hosts, scan_printable(r, rule->places[i].host));
}

static void add(struct scan *r, struct containers_hint hint)
{
	hint.next = r->out->hints;
	hint.number = hint.next ? hint.next->number + 1 : 1;
	hint.kind.affects = traefik_join(r->arena, hint.hosts, " ");
	r->out->hints = memcpy(arena_alloc(r->arena, sizeof(hint)), &hint, sizeof(hint));
}

static bool is_false(const char *text)
{
	return strcasecmp(text, "false") == 0 || strcasecmp(text, "f") == 0 || text_eq(text, "0");
}

PROBLEM_KIND(container_not_enabled, PROBLEM_NOTICE,
	"A container has a rule but no `traefik.enable=true`. A fault for `diagnose --check NAME` "
	"if the host has no other route.",
	"Add the label.");
PROBLEM_KIND(router_unserved, PROBLEM_NOTICE,
	"A router has no suitable entry point. A fault for `diagnose --check NAME` if the host has "
	"no other route.",
	"Correct its `entrypoints` label.");
PROBLEM_KIND(router_skipped, PROBLEM_NOTICE,
	"A router's rule is invalid or unsupported, and names no valid host to close, so other "
	"routes may serve its requests. A warning if the router has middleware.",
	"Correct the rule. `show discovery` has the reason.", .no_alert = true);
PROBLEM_KIND(container_unreachable, PROBLEM_WARNING,
	"A container does not respond, and this node is not on its network.",
	"Put both on one network.", .no_alert = true);

void hints_note_not_enabled(struct scan *r, const struct container *c)
{
	struct containers_hint hint = {.kind = problem_container_not_enabled,
		.container = c->name,
		.text = "the container has a router but is not enabled: add the label "
			"traefik.enable=true, and create the container again"};
	size_t n_rules = 0;
	const char *label;
	json_t *value;

	if (is_full(r) || !scan_is_running(c->json) || is_false(scan_label(c, "traefik.enable")))
		return;
	json_object_foreach(c->labels, label, value)
	{
		struct traefik_pair pair = {
			.key = "http.routers.x.rule", .value = json_string_value(value)};
		struct traefik_object o = {
			.arena = r->arena, .pairs = &pair, .n = 1, .prefix = "http.routers.x"};
		struct traefik_router router;

		if (!scan_is_rule(label) || !pair.value ||
			json_string_length(value) > RULE_BYTES_MAX || n_rules++ >= RULES_MAX)
			continue;
		traefik_router(&o, "", &router);
		add_hosts(r, &hint.hosts, &router.rule);
	}
	if (hint.hosts.n > 0)
		add(r, hint);
}

/* Tests whether the name means port 80 of `sites`, while containers may use only port 443. */
static bool is_plain_port_of_sites(const struct config_docker *d, const char *name)
{
	for (size_t i = 0; i < d->n_entrypoints; i++)
		if (text_eq(d->entrypoints[i].alias, "websecure"))
			return strcasecmp(name, "web") == 0;
	return false;
}

/* Returns the elements of an `entrypoint` that has these names as aliases, or NULL if none is one. */
static const char *with_aliases(struct scan *r, struct traefik_list names)
{
	const struct config_docker *d = &r->out->settings;
	struct traefik_list all = {0};
	bool differs = false;

	for (size_t i = 0; i < d->n_entrypoints; i++) {
		const struct config_entrypoint *e = &d->entrypoints[i];

		for (size_t k = 0; e->alias[0] && k < names.n; k++)
			differs |= strcasecmp(names.items[k], e->alias) == 0;
		traefik_append(r->arena, &all, e->alias[0] ? e->alias : e->name);
	}
	return differs ? traefik_join(r->arena, all, "\", \"") : NULL;
}

void hints_note_entrypoints(struct scan *r, const struct container *c, const char *router_name,
	const struct traefik_router *router, const char *needed)
{
	const struct config_docker *d = &r->out->settings;
	struct containers_hint hint = {.kind = problem_router_unserved, .container = c->name};
	struct traefik_list own = {0}, unknown = {0};
	const char *aliases;

	if (is_full(r))
		return;
	for (size_t i = 0; i < d->n_entrypoints; i++)
		traefik_append(r->arena, &own, d->entrypoints[i].name);
	for (size_t i = 0; i < router->entrypoints.n; i++) {
		const char *name = router->entrypoints.items[i];
		bool is_known = false;

		for (size_t k = 0; k < own.n; k++)
			is_known |= config_entrypoint_is_called(&d->entrypoints[k], name);
		if (!is_known)
			traefik_append(r->arena, &unknown, name);
	}
	aliases = with_aliases(r, unknown);
	if (aliases)
		hint.text = arena_printf(r->arena,
			"router %s is not served on the entry point %s: to publish all such "
			"routers, write entrypoint = [\"%s\"]; in discovery.docker",
			router_name, scan_printable(r, traefik_join(r->arena, unknown, ", ")),
			aliases);
	/* Such a router often only redirects and has no access rules, so it must not move to port 443. */
	else if (unknown.n == 1 && is_plain_port_of_sites(d, unknown.items[0]))
		hint.text = arena_printf(r->arena,
			"router %s is not served on the entry point web: to serve it in plain "
			"HTTP, add \"web\" to discovery.docker.entrypoint, which also publishes "
			"all routers on websecure; HTTPS needs a router "
			"on websecure, and the redirect to it needs none",
			router_name);
	else if (unknown.n > 0)
		hint.text = arena_printf(r->arena,
			"router %s has the unknown entry point %s: set its label entrypoints to "
			"%.300s, "
			"or add a listener of that name to discovery.docker.entrypoint",
			router_name, scan_printable(r, traefik_join(r->arena, unknown, ", ")),
			traefik_join(r->arena, own, " or "));
	else
		hint.text = arena_printf(r->arena,
			"router %s does not suit an entry point: it needs a listener with %s; "
			"correct "
			"its labels entrypoints and tls, or discovery.docker.entrypoint",
			router_name, needed);
	add_hosts(r, &hint.hosts, &router->rule);
	add(r, hint);
}

#define SKIPPED "so other routes may serve its requests without its middleware"

void hints_note_rule(struct scan *r, const struct container *c, const char *router_name,
	const struct traefik_router *router)
{
	const struct traefik_rule *rule = &router->rule;
	struct containers_hint hint = {.kind = problem_router_skipped, .container = c->name};
	bool is_closed = rule->n > 0;

	for (size_t i = 0; i < rule->n; i++)
		is_closed &= rule->places[i].host[0] != '\0';
	if (!rule->expected || is_closed || !container_is_ready(c) || is_full(r))
		return;
	hint.kind.severity = router->middlewares.n > 0 ? PROBLEM_WARNING : PROBLEM_NOTICE;
	hint.text = arena_printf(r->arena,
		"router %s has a rule that cannot be read, " SKIPPED "; expected %s", router_name,
		rule->expected);
	add(r, hint);
}

/* --- problems --- */

static bool has_route(const struct config *c, const char *host)
{
	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners;
		l++) {
		int at = l->mode == MODE_HTTP ? hostmatch_find(l->match, span_str(host))
					      : HOSTMATCH_NONE;

		if (at != HOSTMATCH_NONE && l->hosts[at].n_routes > 0 &&
			l->routes[l->hosts[at].routes[0]].n_names > 0)
			return true;
	}
	return false;
}

/* The labels may be meant for another proxy, so they are a fault only for a host without a route. */
static void report_hint(
	const struct containers_hint *h, const struct config *config, struct problems *list)
{
	struct problem p = h->kind;

	for (size_t i = 0; i < h->hosts.n; i++)
		p.is_cause |= !has_route(config, h->hosts.items[i]);
	problems_add(list, &p, h->container, "%s", h->text);
}

static bool is_on_link(const struct addr *a)
{
	const struct addr_prefix host = {*a, a->family == AF_INET ? 32 : 128};
	struct addr_prefix network;
	struct addr source;

	return addr_source_for(&host, &source) && addr_local_network(&source, &network) &&
	       addr_in_prefix(a, &network);
}

static void report_network(const struct containers_server *cs, const struct containers *known,
	const struct servers *servers, struct problems *list)
{
	struct backend *b = servers_find_backend(servers, cs->backend->name);
	const struct server *s = b ? servers_find(b, cs->container->name) : NULL;
	const struct container *c = containers_find(known, cs->container->id);
	struct problem p = problem_container_unreachable;

	p.affects = c && c->affects[0] ? c->affects : cs->backend->name;
	if (s &&
		(s->last_check.status == CHECK_L4TIMEOUT ||
			s->last_check.status == CHECK_L4UNREACHABLE) &&
		!is_on_link(&s->addr))
		problems_add(list, &p, cs->container->name,
			"aegislb is not on the container's network %.128s: add aegislb's container "
			"to it, or put both on one network and name that in the label "
			"traefik.docker.network",
			config_name(cs->target->network) ? cs->target->network
							 : "(see docker inspect)");
}

void hints_report(const struct containers *known, const struct config *config,
	const struct servers *servers, struct problems *list)
{
	if (list->for_alerts)
		return;
	for (const struct containers_hint *h = known->hints; h; h = h->next)
		report_hint(h, config, list);
	for (size_t i = 0; i < known->n_servers; i++)
		if (known->servers[i].target->network && !known->servers[i].disabled)
			report_network(&known->servers[i], known, servers, list);
}

void hints_report_refused(
	const struct containers *known, const struct config *config, struct problems *list)
{
	json_t *seen = json_object();

	for (size_t i = 0; !list->for_alerts && i < known->n_routes; i++) {
		const struct containers_route *route = &known->routes[i];
		struct problem p = problem_router_skipped;
		const char *name = route->container->name;

		if (route->away || route->entrypoint->mode != MODE_HTTP ||
			json_object_get(seen, route->router) || show_is_served(config, route))
			continue;
		json_object_set_new(seen, route->router, json_null());
		if (!text_eq(route->middleware, ""))
			p.severity = PROBLEM_WARNING;
		problems_add(list, &p, name,
			"router %s has an invalid host or condition in its rule, " SKIPPED
			"; \"aegisctl show discovery\" and the log name it",
			route->router);
	}
	json_decref(seen);
}
