#include "control/monitoring/stats/host_access.h"

#include "config/access/prepare.h"
#include "config/access/status_routes.h"
#include "config/middleware/settings.h"
#include "config/routing/condition.h"
#include "config/routing/offload.h"
#include "control/routing/announcements/absent_routes.h"
#include "runtime/access/inherited.h"
#include "runtime/access/protected_routes.h"
#include "runtime/access/routers.h"
#include "runtime/forwarding/choice.h"
#include "runtime/local_hosts.h"
#include "runtime/route.h"

#include <stdlib.h>
#include <strings.h>

enum { EXCEPTIONS_MAX = 64 }; /* per listener; more are merged into one */

struct candidate {
	struct host_rule rule;
	size_t depth, position; /* of its host pattern, and among that pattern's routes */
	bool is_discovered;
	struct host_rule *parts; /* of its route that inherit further rules, in reverse order */
};

/* One host on one listener. */
struct survey {
	struct arena *arena;
	const struct config *config;
	const struct snapshot *snapshot;
	const struct config_listener *listener;
	const char *name;
	struct span host;	   /* the same */
	struct host_rule unrouted; /* has the rules of the connection */
	struct candidate *all;
	size_t n;
	struct host_rule general, *exceptions;
	struct host_rule *general_parts;
	bool is_named, has_route;
};

/* --- the rules of one route --- */

static bool has_whole_family(const struct addr_prefix *all, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (all[i].bits == 0)
			return true;
	return false;
}

static bool lets_anyone_claim_address(const struct config_listener *l)
{
	return has_whole_family(l->accept_proxy, l->n_accept_proxy) ||
	       has_whole_family(l->trusted_proxies, l->n_trusted_proxies);
}

/* With `sees_proxy`, the list is applied to a trusted proxy's own address, for all of its visitors. */
static bool restricts(
	const struct config_listener *l, const struct access_rule *list, bool sees_proxy)
{
	for (size_t i = 0; sees_proxy && i < l->n_trusted_proxies; i++)
		if (access_rule_admits(list, &l->trusted_proxies[i]) != ACCESS_NO)
			return false;
	return access_rule_restricts(list) == ACCESS_YES && !lets_anyone_claim_address(l);
}

/* Tests whether the list admits all visitors of a proxy that connects to a plain listener. */
static bool admits_offloading_proxy(const struct survey *s, const struct access_rule *list)
{
	for (size_t i = 0; i < s->config->n_listeners; i++) {
		const struct config_listener *plain = &s->config->listeners[i];

		if (!config_offloads_as_proxy(plain, s->listener) || restricts(plain, list, true))
			continue;
		for (size_t k = 0; k < plain->n_routes; k++)
			if (config_route_offloads(&plain->routes[k], s->host))
				return true;
	}
	return false;
}

static unsigned need_of(
	const struct survey *s, const struct access_rule *rule, bool is_of_connection)
{
	const struct config_listener *l = s->listener;

	if (rule->kind == ANNOUNCED_RULE_CLIENT_CERT)
		return NEEDS_CERTIFICATE;
	if (rule->rule_class == ACCESS_ADDRESS_LIST)
		return restricts(l, rule, is_of_connection || !l->client_address_header) &&
				       (is_of_connection || !admits_offloading_proxy(s, rule))
			       ? NEEDS_ADDRESS
			       : 0;
	if (rule->rule_class == ACCESS_LIMIT || rule->kind == ANNOUNCED_RULE_REFUSAL ||
		access_rule_restricts(rule) != ACCESS_YES)
		return 0;
	return rule->rule_class == ACCESS_LOGIN ? NEEDS_LOGIN : NEEDS_OTHER;
}

/* Describes a route that refuses its clients after its rules, or with NULL the rules of the connection. */
static struct host_rule refusing_rule(const struct survey *s, const struct config_route *r)
{
	const struct config_listener *l = s->listener;
	struct host_rule rule = {.listener = l,
		.route = r,
		.outcome = HOST_REFUSES,
		.rules = access_of_host(l, r, access_client_policy(l, s->host))};
	size_t n_of_connection =
		(rule.rules.certificate != 0) + l->access->announced.n - l->access->of_requests.n;
	struct access_rule next;

	for (size_t at = 0; access_next(&rule.rules, &at, &next) && (r || at <= n_of_connection);)
		rule.needs |= need_of(s, &next, at <= n_of_connection || l->mode != MODE_HTTP);
	return rule;
}

/* After a failed publish, the snapshot can be older than the configuration. */
static const struct snapshot *current_snapshot(const struct survey *s)
{
	return s->snapshot && s->snapshot->config == s->config ? s->snapshot : NULL;
}

/* The router of an absent container applies its rules. The request then waits for a restart, or gets 503. */
static struct host_rule absent_rule(const struct survey *s, const struct config_route *r)
{
	const struct snapshot *v = current_snapshot(s);
	struct host_rule rule = refusing_rule(s, r);

	if (v && forwarding_route_is_waiting(v, v->generation, r))
		rule.outcome = HOST_SERVES;
	else
		rule.container = r->container;
	return rule;
}

static struct host_rule route_rule(const struct survey *s, const struct config_route *r)
{
	const struct config_listener *l = s->listener;
	struct host_rule rule = s->unrouted;
	bool redirects = config_route_is_redirect(r) || config_route_redirects_by_regex(r);

	if (config_route_lacks_container(r))
		return absent_rule(s, r);
	rule.route = r;
	if (r->closed || (config_route_refuses(r) && !redirects))
		return rule;
	rule = refusing_rule(s, r);
	if (status_routes_needs_address(l, r, s->host) && !lets_anyone_claim_address(l))
		rule.needs |= NEEDS_ADDRESS;
	rule.outcome = l->mode == MODE_HTTP && (redirects || access_only_redirects(l, r))
			       ? HOST_REDIRECTS
			       : HOST_SERVES;
	return rule;
}

bool host_rules_differ(const struct host_rule *a, const struct host_rule *b)
{
	return a->is_mixed || b->is_mixed
		       ? a->is_mixed != b->is_mixed
		       : access_lacks(a->rules, b->rules, ACCESS_SAME_ADMISSION) ||
				 access_lacks(b->rules, a->rules, ACCESS_SAME_ADMISSION);
}

/* Makes a rule true for the requests of `other` too. */
static void weaken(struct host_rule *rule, const struct host_rule *other)
{
	if (other->outcome > rule->outcome) {
		rule->outcome = other->outcome;
		rule->needs = other->needs;
		rule->rules = other->rules;
		rule->is_mixed = other->is_mixed;
	} else if (other->outcome == rule->outcome) {
		rule->needs &= other->needs;
		rule->is_mixed |= host_rules_differ(rule, other);
	}
}

static bool is_same(const struct host_rule *a, const struct host_rule *b)
{
	if (a->outcome != HOST_SERVES || b->outcome != HOST_SERVES)
		return a->outcome != HOST_SERVES && b->outcome != HOST_SERVES;
	return a->needs == b->needs && (a->needs == 0 || !host_rules_differ(a, b));
}

/* --- comparing HTTP routes --- */

static bool takes_all(const struct config_route *r)
{
	return !r->match && !r->exact && !r->path[0];
}

static bool covers_path(const struct config_route *a, const struct config_route *b)
{
	if (!a->exact && !a->path[0])
		return true;
	if ((a->exact && !b->exact) ||
		(b->all_endings && !a->all_endings && strlen(a->path) == strlen(b->path)))
		return false;
	return route_has_path(a, span_str(b->path[0] ? b->path : "/"));
}

/* Tests whether `a` certainly matches every request that `b` matches. */
static bool covers(const struct config_route *a, const struct config_route *b)
{
	return takes_all(a) || (!a->match && (a->any_case || !b->any_case) && covers_path(a, b));
}

/* The same for an access rule of `a`, which also covers the other letter cases. */
static bool rule_covers(const struct config_route *a, const struct config_route *b)
{
	return covers_path(a, b) && (!a->match || text_eq(a->match_text, b->match_text));
}

static bool may_overlap(const struct config_route *a, const struct config_route *b)
{
	return strncasecmp(a->path, b->path, strnlen(a->path, strlen(b->path))) == 0;
}

/* The order of runtime/route.c, except for the priorities among discovered routes. */
static int compare(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;
	int32_t px = x->is_discovered ? 0 : x->rule.route->priority;
	int32_t py = y->is_discovered ? 0 : y->rule.route->priority;
	size_t nx = strlen(x->rule.route->path), ny = strlen(y->rule.route->path);

	if (px != py)
		return px > py ? -1 : 1;
	if (x->depth != y->depth)
		return x->depth < y->depth ? -1 : 1;
	if (nx != ny)
		return nx > ny ? -1 : 1;
	return (x->position > y->position) - (x->position < y->position);
}

/* --- the candidates of an HTTP listener --- */

/* Tests whether `r` gets a request for the path that meets its condition, or else that of `rival`. */
static bool gets_request(const struct survey *s, const struct config_route *r, const char *path,
	const struct config_route *rival)
{
	struct absent_routes_request request = {current_snapshot(s), s->listener, s->name, path,
		r->match ? r->match_text : rival->match_text};

	return absent_routes_find(&request) == r;
}

/* Lists the rules that `r` inherits for a typical request of the route `typical`. */
static void find_inherited(const struct survey *s, const struct config_route *r,
	const struct config_route *typical, struct added_rules *ret)
{
	const struct snapshot *v = current_snapshot(s);
	const struct http_request get = {.method_text = span_str("GET"),
		.path = span_str(typical->path[0] ? typical->path : "/")};
	struct match_input in = {.host = s->host,
		.request = &get,
		.listener = s->listener,
		.snapshot = v,
		.generation = v ? v->generation : NULL,
		.assumed_match = typical->match_text};

	added_rules_find(ret, r, &in);
}

/* Tests whether the labels give some requests of a site to another router, whose rules the site then keeps instead. */
static bool has_rival(
	const struct survey *s, const struct config_route *typical, const struct added_rule *a)
{
	const struct config_listener *l = s->listener;
	const struct match_input in = {.listener = l, .snapshot = current_snapshot(s)};

	for (int at = hostmatch_find(l->match, a->host); at >= 0; at = l->hosts[at].next)
		for (size_t i = l->hosts[at].n_routes - l->hosts[at].n_discovered;
			i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];
			bool wins = r->n_names > 0 && route_has_exact_host(a->heir, r->names[0]) &&
				    a->heir->priority <= 0 &&
				    strlen(r->path) > strlen(a->heir->path) &&
				    !access_protects_route(
					    l, r, NULL, NULL, &(struct protecting_route){0});

			if (r == a->from || r == a->heir || r->may_inherit || wins ||
				!may_overlap(r, typical) ||
				(a->rule.group && r->priority < a->from->priority &&
					!config_route_lacks_container(a->from)))
				continue;
			if (!access_keeps_router(a->heir, r, &in) ||
				access_restricts(access_of_route(r), a->rule.rule_class) !=
					ACCESS_YES)
				return true;
		}
	return false;
}

/* Adds the inherited rules that all requests of `typical` meet on the rule's route. */
static struct host_rule with_inherited(
	const struct survey *s, struct host_rule rule, const struct config_route *typical)
{
	const struct config_route *r = rule.route;
	struct access_list *own = &rule.rules.of_route;
	struct access_rule *all;
	struct added_rules added;

	if (rule.outcome != HOST_SERVES || !(r->may_inherit || r->may_keep_routers))
		return rule;
	find_inherited(s, r, typical, &added);
	all = arena_array(s->arena, own->n + added.n, sizeof(*all));
	for (size_t i = 0; i < own->n; i++)
		all[i] = own->rules[i];
	own->rules = all;
	for (const struct added_rule *a = added.all; a < added.all + added.n; a++) {
		bool is_client_rule = !a->rule.group && a->rule.kind == ANNOUNCED_RULE_ALLOW;

		if (a->reason != ADDED_FOR_ROUTE ||
			!(is_client_rule
					? covers_path(a->from, typical) &&
						  !condition_tests(
							  a->from->match, CONDITION_PATH) &&
						  !condition_tests(a->from->match, CONDITION_METHOD)
					: rule_covers(a->from, typical)))
			continue;
		if (route_is_discovered(s->listener, (int)(a->from - s->listener->routes)) &&
			has_rival(s, typical, a))
			continue;
		rule.needs |= is_client_rule ? NEEDS_ADDRESS : need_of(s, &a->rule, false);
		all[own->n++] = a->rule;
	}
	return rule;
}

/* Describes the requests that both routes match. Returns false if there are none, or if they have two conditions. */
static bool intersect(
	const struct config_route *a, const struct config_route *b, struct config_route *ret)
{
	const struct config_route *conditional = a->match ? a : b;

	*ret = covers_path(a, b) ? *b : *a;
	ret->match = conditional->match;
	ret->match_text = conditional->match_text;
	return (covers_path(a, b) || covers_path(b, a)) &&
	       (!a->match || !b->match || text_eq(a->match_text, b->match_text));
}

/* Adds a part for each protected route of a host whose requests own.route can take. */
static void add_parts(struct survey *s, struct candidate *c, struct host_rule own, int host)
{
	const struct config_host *h = &s->listener->hosts[host];

	for (size_t i = 0, n = 0; i < h->n_routes && n <= EXCEPTIONS_MAX; i++) {
		const struct config_route *part = &s->listener->routes[h->routes[i]];
		struct config_route both;
		struct host_rule rule;

		if (!access_has_own_rule(part) || rule_covers(part, own.route) ||
			!intersect(own.route, part, &both))
			continue;
		n++;
		rule = with_inherited(s, own, &both);
		if (is_same(&rule, &c->rule))
			continue;
		rule.route = memcpy(arena_alloc(s->arena, sizeof(both)), &both, sizeof(both));
		rule.next = c->parts;
		c->parts = memcpy(arena_alloc(s->arena, sizeof(rule)), &rule, sizeof(rule));
	}
}

static void add_candidate(struct survey *s, const struct config_host *h, size_t depth, size_t i)
{
	const struct config_route *r = &s->listener->routes[h->routes[i]];
	struct candidate *c = s->all ? &s->all[s->n] : NULL;
	struct host_rule own;
	struct span name;

	s->n++;
	if (!c)
		return;
	own = route_rule(s, r);
	*c = (struct candidate){with_inherited(s, own, r), depth, i,
		route_is_discovered(s->listener, h->routes[i]), NULL};
	for (size_t at = 0; inherited_next_name(r, s->host, &at, &name);)
		if (hostmatch_find(s->listener->match, name) >= 0)
			add_parts(s, c, own, hostmatch_find(s->listener->match, name));
	for (int at = hostmatch_find(s->listener->match, s->host);
		at >= 0 && (r->may_inherit || r->may_keep_routers);
		at = s->listener->hosts[at].next)
		add_parts(s, c, own, at);
}

/* Skips the configured routes behind one that takes all requests. Without s->all, it only counts. */
static void collect(struct survey *s)
{
	const struct config_listener *l = s->listener;
	int at = hostmatch_find(l->match, s->host);
	int32_t floor = INT32_MIN;

	s->n = 0;
	for (size_t depth = 0; at != HOSTMATCH_NONE; at = l->hosts[at].next, depth++) {
		const struct config_host *h = &l->hosts[at];
		size_t configured = h->n_routes - h->n_discovered;

		for (size_t i = 0; i < configured && l->routes[h->routes[i]].priority > floor;
			i++) {
			add_candidate(s, h, depth, i);
			if (takes_all(&l->routes[h->routes[i]]))
				floor = l->routes[h->routes[i]].priority;
		}
		for (size_t i = configured; i < h->n_routes; i++) {
			const struct config_route *r = &l->routes[h->routes[i]];

			if (!config_route_lacks_container(r) || gets_request(s, r, r->path, r))
				add_candidate(s, h, depth, i);
		}
	}
}

/* The router of an absent container keeps only some requests from the routes after it. This moves the routes
 * that take over a part of its requests in front of it. */
static void advance_stand_ins(struct survey *s)
{
	for (size_t at = s->n; at-- > 0;) {
		const struct config_route *absent = s->all[at].rule.route;

		for (size_t to = at, i = at + 1; config_route_lacks_container(absent) && i < s->n;
			i++) {
			struct candidate other = s->all[i];
			const struct config_route *r = other.rule.route;
			const char *path =
				strlen(r->path) > strlen(absent->path) ? r->path : absent->path;

			if (takes_all(r) || !may_overlap(r, absent) ||
				!gets_request(s, r, path, absent))
				continue;
			memmove(&s->all[to + 1], &s->all[to], (i - to) * sizeof(other));
			s->all[to++] = other;
		}
	}
}

/* Tests whether the file's route `own` keeps all requests of the discovered route `found`. */
static bool keeps(
	const struct survey *s, const struct host_rule *own, const struct host_rule *found)
{
	struct protecting_route claim;

	return covers(own->route, found->route) && (own->needs & ~found->needs) &&
	       access_protects_route(s->listener, found->route, NULL, NULL, &claim) &&
	       text_eq(claim.source->listener, s->listener->name) &&
	       text_eq(claim.entry->path, own->route->path);
}

/* A discovered route can lose a request to a later one with a higher priority. Then, or if the host
 * is protected, the request can also go to a later route of the file. Returns false if it gets none. */
static bool settle_discovered(struct survey *s, size_t at)
{
	struct host_rule *rule = &s->all[at].rule;
	bool is_contested = false, is_first = true;

	if (config_route_lacks_container(rule->route)) /* collect() has asked the routing code */
		return true;
	for (size_t i = at + 1; i < s->n; i++) {
		const struct host_rule *other = &s->all[i].rule;

		if (!s->all[i].is_discovered || config_route_lacks_container(other->route) ||
			other->route->priority <= rule->route->priority ||
			!may_overlap(other->route, rule->route))
			continue;
		if (covers(other->route, rule->route))
			return false;
		weaken(rule, other);
		is_contested = true;
	}
	if (!is_contested &&
		!access_protects_host(s->listener,
			&(struct match_input){.host = s->host, .snapshot = s->snapshot}))
		return true;
	for (size_t i = at + 1; i < s->n; i++) {
		const struct host_rule *own = &s->all[i].rule;

		if (s->all[i].is_discovered || !may_overlap(own->route, rule->route))
			continue;
		if (is_first && !is_contested && keeps(s, own, rule))
			rule->outcome = HOST_REFUSES; /* so that only `own` counts */
		weaken(rule, own);
		if (covers(own->route, rule->route))
			break;
		is_first = false;
	}
	return true;
}

/* Sets the general rule, and keeps the candidates that come before it. */
static void find_general(struct survey *s)
{
	size_t kept = 0;

	for (size_t i = 0; i < s->n; i++) {
		if (s->all[i].is_discovered && !settle_discovered(s, i))
			continue;
		if (takes_all(s->all[i].rule.route)) {
			s->general = s->all[i].rule;
			s->general_parts = s->all[i].parts;
			break;
		}
		s->all[kept++] = s->all[i];
	}
	s->n = kept;
}

/* --- exceptions --- */

static void prepend(struct survey *s, struct host_rule rule)
{
	rule.next = s->exceptions;
	s->exceptions = arena_alloc(s->arena, sizeof(rule));
	*s->exceptions = rule;
}

/* A route with the general rule is still an exception to a later exception. */
static bool is_exception(const struct survey *s, const struct host_rule *rule)
{
	if (rule->outcome == HOST_REDIRECTS)
		return false;
	for (const struct host_rule *later = s->exceptions; later; later = later->next)
		if (may_overlap(rule->route, later->route) && !is_same(rule, later))
			return true;
	return !is_same(rule, &s->general);
}

static bool is_hidden(const struct survey *s, size_t at, const struct config_route *r)
{
	for (size_t i = 0; i < at; i++)
		if (covers(s->all[i].rule.route, r))
			return true;
	return false;
}

/* `at` is the position of the candidate that has the parts. */
static void prepend_parts(struct survey *s, const struct host_rule *part, size_t at)
{
	for (; part; part = part->next)
		if (is_exception(s, part) && !is_hidden(s, at, part->route))
			prepend(s, *part);
}

static void merge_exceptions(struct survey *s)
{
	struct host_rule merged = s->unrouted;

	for (size_t i = 0; i < s->n; i++)
		weaken(&merged, &s->all[i].rule);
	merged.n_merged = s->n;
	s->exceptions = NULL;
	prepend(s, merged);
}

static void survey_http(struct survey *s)
{
	collect(s);
	s->all = arena_array(s->arena, s->n, sizeof(*s->all));
	collect(s);
	s->has_route = s->n > 0;
	s->is_named = route_names_host(s->listener, s->host);
	qsort(s->all, s->n, sizeof(*s->all), compare);
	advance_stand_ins(s);
	find_general(s);
	prepend_parts(s, s->general_parts, s->n);
	for (size_t i = s->n, count = 0; i-- > 0;) {
		bool differs = is_exception(s, &s->all[i].rule);

		if ((differs || s->all[i].parts) && ++count > EXCEPTIONS_MAX)
			return merge_exceptions(s);
		if (differs && !is_hidden(s, i, s->all[i].rule.route))
			prepend(s, s->all[i].rule);
		prepend_parts(s, s->all[i].parts, i);
	}
}

static void add_stream_exception(struct survey *s, const struct config_route *r)
{
	struct host_rule rule = route_rule(s, r);

	s->has_route = true;
	s->is_named |= r->n_names > 0;
	if (!is_same(&rule, &s->general))
		prepend(s, rule);
}

static void survey_stream(struct survey *s)
{
	const struct config_listener *l = s->listener;
	static const struct config_route not_tls = {.match_text = "not TLS"};
	int at;

	s->has_route = local_hosts_route(s->snapshot, l, s->host, span_str(""), &at) >= 0;
	s->is_named = at >= 0 && l->routes[at].n_names > 0;
	if (at >= 0)
		s->general = route_rule(s, &l->routes[at]);
	else if (s->has_route)
		s->general.outcome = HOST_SERVES;
	for (const struct config_alpn_routes *a = l->by_alpn; a; a = a->next) {
		struct config_route *r;

		if ((at = hostmatch_find(a->match, s->host)) == HOSTMATCH_NONE)
			continue;
		r = arena_alloc(s->arena, sizeof(*r));
		*r = l->routes[at];
		r->match_text = arena_printf(s->arena, "alpn %s", a->protocol);
		add_stream_exception(s, r);
	}
	if (s->host.n == 0 && l->non_tls_backend >= 0)
		add_stream_exception(s, &not_tls);
}

/* --- all listeners --- */

static bool serves(const struct survey *s)
{
	for (const struct host_rule *rule = s->exceptions; rule; rule = rule->next)
		if (rule->outcome == HOST_SERVES)
			return true;
	return s->general.outcome == HOST_SERVES;
}

/* The listener with the highest rank gives the host's general rule. */
static int rank(const struct survey *s)
{
	return 8 * s->is_named + 4 * serves(s) + 2 * (s->listener->mode == MODE_HTTP) +
	       (s->listener->tls != NULL);
}

static void append(struct host_rule **last, struct host_rule *list)
{
	for ((*last)->next = list; (*last)->next;)
		*last = (*last)->next;
}

const struct host_rule *host_access(struct arena *a, const struct config *c,
	const struct snapshot *v, const char *host, const struct config_listener *only)
{
	struct survey *all = arena_array(a, c->n_listeners, sizeof(*all)), *best = NULL;
	struct host_rule *last;

	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];
		struct survey *s = &all[i];

		if (only ? l != only : l->mode == MODE_TCP && !l->tls)
			continue;
		*s = (struct survey){.arena = a,
			.config = c,
			.snapshot = v,
			.listener = l,
			.name = host,
			.host = span_str(host)};
		s->general = s->unrouted = refusing_rule(s, NULL);
		if (l->mode == MODE_HTTP)
			survey_http(s);
		else
			survey_stream(s);
		s->general.route = NULL;
		if (s->has_route && (!best || rank(s) > rank(best)))
			best = s;
	}
	if (!best)
		return NULL;
	last = &best->general;
	append(&last, best->exceptions);
	for (struct survey *s = all; s < all + c->n_listeners; s++) {
		if (s == best || !serves(s))
			continue;
		append(&last, s->exceptions);
		if (s->general.outcome == HOST_SERVES &&
			(best->exceptions || !is_same(&s->general, &best->general) ||
				(best->listener->mode == MODE_PASSTHROUGH &&
					s->listener->mode == MODE_HTTP)))
			append(&last, &s->general);
	}
	return &best->general;
}
