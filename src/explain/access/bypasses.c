/* Finds the routes that take requests which the rule of another route is meant for. A rule is meant for
 * the requests that its route matches, and for those that bring the same path to the same servers under
 * another name of the site, through another listener or by a rewrite. A route that keeps the rule gets only a note. */
#include "explain/access/internal.h"

#include "config/access/inheritance.h"
#include "config/access/prepare.h"
#include "config/access/rewrites.h"
#include "config/routing/condition.h"
#include "regex/example.h"
#include "runtime/access/rewritten.h"
#include "runtime/route.h"

#include <stdio.h>

/* How a request gets to the open route. */
enum detour { DETOUR_NONE, DETOUR_NAME, DETOUR_LISTENER, DETOUR_REWRITE };

struct pair {
	struct audit *audit;
	struct route_ref restricted, open;
	const char *host; /* a pattern that both have; NULL: any name */
	struct addr client;
	bool is_doubtful; /* the listener of `open` keeps out IPv4 clients */
	bool only_notes;
};

/* A site can have thousands of names, so they are indexed. A wildcard is listed without its star. */
static bool has_name(struct audit *s, const struct config_route *r, const char *key)
{
	if (config_index_find(&s->names, (uintptr_t)r, span_str("")) == CONFIG_INDEX_NONE) {
		config_index_add(&s->names, (uintptr_t)r, span_str(""), 0);
		for (size_t i = 0; i < r->n_names; i++)
			config_index_add(&s->names, (uintptr_t)r,
				span_str(r->names[i] + (r->names[i][0] == '*')), 0);
	}
	return config_index_find(&s->names, (uintptr_t)r, span_str(key + (key[0] == '*'))) !=
	       CONFIG_INDEX_NONE;
}

bool audit_has_host(struct audit *s, const struct config_route *r, const char *pattern)
{
	for (const char *rest = pattern; rest && *rest; rest = strchr(rest + 1, '.'))
		if (has_name(s, r, rest))
			return true;
	return r->n_names == 0;
}

int audit_first_host(const struct config_listener *l, const char *pattern)
{
	/* As a name, a wildcard matches itself and the less specific ones. */
	int at = hostmatch_find(l->match, span_str(pattern ? pattern : ""));

	while (at >= 0 && l->hosts[at].n_routes == l->hosts[at].n_discovered)
		at = l->hosts[at].next;
	return at;
}

static bool is_whole_host(const struct config_route *r)
{
	return !r->path[0] && !r->exact && !r->match;
}

static bool is_same_site(const struct pair *p)
{
	return config_route_site(p->restricted.route) == config_route_site(p->open.route);
}

/* A rule for all of a wildcard, or of all names, is a site of its own. */
static bool is_other_site(const struct pair *p, const struct config_route *restricted)
{
	const struct config_listener *l = p->open.listener;
	const struct config_host *h;

	if (audit_is_router(p->restricted) || !is_whole_host(restricted) || !p->host ||
		has_name(p->audit, restricted, p->host))
		return false;
	h = &l->hosts[audit_first_host(l, p->host)];
	for (size_t i = h->n_routes - h->n_discovered; i-- > 0 && audit_spend(p->audit, WORK_LOOK);)
		if (is_whole_host(&l->routes[h->routes[i]]))
			return true;
	return false;
}

/* --- reports --- */

static bool is_certain(const struct pair *p, const struct addr *client)
{
	return !p->is_doubtful && audit_is_certain(p->restricted, p->open, client);
}

/* Another application below a wildcard is no part of the wildcard's site. */
static bool leads_into_paths(const struct pair *p, enum detour detour)
{
	const struct config_route *site = config_route_site(p->restricted.route);

	return audit_has_paths(p->restricted) && !audit_depends_on_star(p->restricted) &&
	       (detour != DETOUR_NONE || is_same_site(p) || !is_other_site(p, site) ||
		       audit_share_servers(p->audit, site, p->open.route) ||
		       audit_share_servers(p->audit, p->restricted.route, p->open.route));
}

static bool lists_hosts_of(
	struct audit *s, const struct config_route *r, const struct config_route *other)
{
	for (size_t i = 0; i < other->n_names; i++)
		if (!has_name(s, r, other->names[i]))
			return false;
	return other->n_names > 0 || r->n_names == 0;
}

static const char *fix_of(const struct pair *p, enum detour detour, int evaded)
{
	const struct config_route *restricted = p->restricted.route, *open = p->open.route;
	bool is_narrower = strlen(open->path) < strlen(restricted->path);
	struct audit *s = p->audit;

	if (detour == DETOUR_REWRITE)
		return text_eq(s->sample->path, open->path[0] ? open->path : "/")
			       ? "repeat that access rule here"
			       : arena_printf(s->scratch, "give %s the same access rule",
					 s->sample->target);
	if (detour == DETOUR_LISTENER)
		return "add the same access rule on this listener";
	if (evaded == ANNOUNCED_RULE_REFUSAL && detour == DETOUR_NONE)
		return arena_printf(
			s->scratch, "set priority = %d on that block", open->priority + 1);
	if (is_narrower || (restricted->match && is_whole_host(open)))
		return !restricted->nesting && lists_hosts_of(s, open, restricted)
			       ? "move that access rule into the paths of this site"
			       : "add that access rule to the paths of this site";
	return "repeat that access rule here";
}

static void report(const struct pair *p, enum detour detour, int evaded, const struct addr *client)
{
	struct audit *s = p->audit;

	if (audit_is_router(p->open))
		return audit_add_sample(s, p->restricted, false,
			arena_printf(s->scratch,
				"gets past this %s through a router of container %s; add that host "
				"to this site, or give it a site with public = true if this is "
				"intended",
				audit_rule_name(evaded), audit_container(p->open.route)));
	if (audit_is_router(p->restricted))
		return audit_add_sample(s, p->open, false,
			arena_printf(s->scratch,
				"gets past the %s in the labels of container %s; repeat that "
				"access rule for this path%s",
				audit_rule_name(evaded), audit_container(p->restricted.route),
				audit_mark_advice(p->open)));
	audit_add_sample(s, p->open, is_certain(p, client) && leads_into_paths(p, detour),
		arena_printf(s->scratch, "gets past the %s at %s%s; %s%s", audit_rule_name(evaded),
			audit_line(s, p->restricted.route, p->open.route),
			detour == DETOUR_NONE ? "" : " to the same servers",
			fix_of(p, detour, evaded), audit_mark_advice(p->open)));
}

/* --- trying requests --- */

const struct reach *audit_reach_of(struct route_ref w)
{
	const struct rewrites *all = w.listener->access->rewrites;
	const struct reach *reach = all ? &all->reaches[w.route - w.listener->routes] : NULL;

	return reach && reach->is_rewritten ? reach : NULL;
}

static const char *sent_path(struct audit *s, struct route_ref w, const char *path)
{
	return rewrites_apply(s->scratch, w.listener, w.route, path, &(unsigned){0});
}

/* Lists the rules that the sample gets from other routes. Containers must not decide whether a file loads. */
static void find_added(struct audit *s, struct route_ref w, struct added_rules *ret)
{
	struct config_listener own = sample_listener(s->sample, w.listener);
	struct match_input in = sample_input(s->sample, &own);
	struct listener_access access = *own.access;
	struct rewrites rewrites;

	own.access = &access;
	if (access.rewrites) {
		rewrites = *access.rewrites;
		rewrites.listener = &own;
		access.rewrites = &rewrites;
	}
	added_rules_find(ret, w.route, &in);
	rewritten_predict(s->scratch, &own, (int)(w.route - own.routes), &in, ret);
}

static bool depends_on_client(struct route_ref w)
{
	return w.route->match && condition_tests(w.route->match, CONDITION_CLIENT);
}

static bool stands_for(const struct pair *p, const struct added_rule *a, int evaded)
{
	return !a->rule.group ||
	       (a->rule.kind == evaded &&
		       (a->from == p->restricted.route ||
			       audit_includes(p->restricted, &a->rule) == ACCESS_YES));
}

/* Tests whether the sample gets the evaded rule from another route, or a block. If it gets address lists, this makes
 * the sample come from a client that passes them, if there is one. */
static bool gets_rule_anyway(const struct pair *p, int evaded)
{
	struct access_rule rules[ADDED_RULES_MAX];
	struct access_set lists = {.of_route = {0, rules, NULL}};
	struct audit_sample *v = p->audit->sample;
	struct clients clients = {{v->client, sample_stranger, sample_other_stranger}, 3};
	struct added_rules added;
	size_t n;

	find_added(p->audit, p->open, &added);
	for (const struct added_rule *a = added.all; a < added.all + added.n; a++) {
		const struct addr_prefix *networks = access_rule_networks(&a->rule, &n);

		if (stands_for(p, a, evaded)) {
			if (a->reason != ADDED_FOR_SPELLING && !audit_is_router(p->open))
				audit_add_note(p->audit, p->open, a);
			return true;
		}
		rules[lists.of_route.n++] = a->rule;
		audit_clients_of_networks(
			&clients, networks, a->rule.kind == ANNOUNCED_RULE_ALLOW ? n : 0);
	}
	if (added.has_failed || added.n == 0 || depends_on_client(p->open) ||
		depends_on_client(p->restricted))
		return added.has_failed;
	audit_clients_of_lists(&clients, p->open, ANNOUNCED_RULE_ALLOW, CLIENTS_MAX);
	for (const struct addr *c = clients.all; c < clients.all + clients.n; c++) {
		if (!audit_passes(lists, c) || !audit_admits(p->open, c) ||
			(evaded != ANNOUNCED_RULE_REFUSAL &&
				audit_evaded(p->restricted, p->open, c) != evaded))
			continue;
		v->client = *c;
		return false;
	}
	return clients.n < CLIENTS_MAX;
}

/* Tests whether inheritance decides between the two routes of the file, so that the result is as intended. */
static bool is_on_one_host(const struct pair *p, enum detour detour)
{
	const struct config_route *restricted = p->restricted.route, *open = p->open.route;
	struct audit *s = p->audit;
	bool has_rule = false;

	if (detour == DETOUR_NAME)
		return (open->n_other_names > 0 || inheritance_exempts(open)) && p->host &&
		       p->host[0] != '*' && has_name(s, restricted, p->host) &&
		       has_name(s, open, p->host) && has_name(s, open, s->sample->host);
	for (const char *rest = s->sample->host; rest; rest = strchr(rest + 1, '.')) {
		has_rule |= has_name(s, restricted, rest);
		if (has_rule && has_name(s, open, rest))
			return detour == DETOUR_NONE;
	}
	return detour == DETOUR_NONE && open->n_names == 0;
}

/* Reports the current request, which takes the open route, if it gets past the rule. */
static bool gets_through(const struct pair *p, enum detour detour)
{
	struct addr first = p->audit->sample->client;
	int evaded = audit_evaded(p->restricted, p->open, &first);

	if (evaded == ACCESS_NOTHING || gets_rule_anyway(p, evaded) || p->only_notes)
		return false;
	if (p->audit->sample->sees_containers
			? audit_labels_intend(p->audit, p->restricted, p->open, p->host)
			: evaded != ANNOUNCED_RULE_REFUSAL && is_on_one_host(p, detour))
		return false;
	/* Only a list of the route itself makes an exception to a block, and not one that it inherits. */
	report(p, detour, evaded,
		evaded == ANNOUNCED_RULE_REFUSAL ? &first : &p->audit->sample->client);
	return true;
}

static bool try_same_path(const struct pair *p, const char *host, enum detour detour)
{
	struct sample_plan plan = {
		.host = host, .client = p->client, .routes = {p->restricted.route, p->open.route}};
	struct audit *s = p->audit;
	struct audit_sample *v = s->sample;

	for (unsigned n = 0; audit_spend(s, WORK_TRY) && sample_make(v, &plan, n); n++) {
		const struct config_route *taken;

		if (!sample_matches(v, p->restricted.listener, p->restricted.route) ||
			!sample_matches(v, p->open.listener, p->open.route) ||
			(detour != DETOUR_NAME && !audit_has_host(s, p->restricted.route, v->host)))
			continue;
		taken = sample_route(v, p->open.listener, &plan);
		if (taken == p->restricted.route) /* their order is the same for all requests */
			return false;
		if (taken == p->open.route && gets_through(p, detour))
			return true;
	}
	return false;
}

/* Tries `start` with each ending of `wanted`, the path that the servers must get. */
static bool try_endings(
	const struct pair *p, struct sample_plan *plan, struct span start, const char *wanted)
{
	struct audit *s = p->audit;
	char path[SAMPLE_TEXT_SIZE];

	for (size_t i = 0; i <= strlen(wanted); i++) {
		if ((wanted[i] && wanted[i] != '/') || !audit_spend(s, WORK_TRY))
			continue;
		snprintf(path, sizeof(path), "%.*s%s", (int)start.n,
			start.n > 0 ? (const char *)start.p : "", wanted + i);
		sample_set_path(s->sample, path);
		if (sample_route(s->sample, p->open.listener, plan) == p->open.route &&
			text_eq(sent_path(s, p->open, s->sample->path), wanted) &&
			gets_through(p, DETOUR_REWRITE))
			return true;
	}
	return false;
}

/* An expression without a literal start may look for a directory anywhere, as imported ones do. */
static bool try_example(
	const struct pair *p, struct sample_plan *plan, const char *pattern, const char *wanted)
{
	char example[SAMPLE_TEXT_SIZE];
	const char *first, *last;

	regex_example(pattern, "", &p->audit->sample->prng, example, sizeof(example));
	first = strchr(example, '/');
	last = strrchr(example, '/');
	return first && (try_endings(p, plan, span_of(first, (size_t)(last - first)), wanted) ||
				try_endings(p, plan, span_str(first), wanted));
}

/* A request for the open route starts with its path, or with what one of its rewrites looks for. */
static bool try_starts(const struct pair *p, struct sample_plan *plan, const char *wanted)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];
	bool found = try_endings(p, plan, span_str(p->open.route->path), wanted);

	for (size_t i = config_middleware_chain(p->open.listener, p->open.route, chain); i-- > 0;) {
		const struct config_rewrite *w = &chain[i]->rewrite;

		for (size_t k = 0; k < w->strip_prefixes.n && !found; k++)
			found = try_endings(p, plan, span_str(w->strip_prefixes.items[k]), wanted);
		if (w->substitution.pattern && !found)
			found = try_endings(p, plan, regex_prefix(w->substitution.pattern), wanted);
		if (w->substitution.pattern && !found && p->only_notes)
			found = try_example(
				p, plan, regex_pattern(w->substitution.pattern), wanted);
		if (w->strip_regex && !found && p->only_notes)
			found = try_example(p, plan, regex_pattern(w->strip_regex), wanted);
	}
	return found;
}

static bool try_rewrites(const struct pair *p)
{
	struct sample_plan plan = {.host = p->host,
		.client = p->client,
		.routes = {p->restricted.route, p->open.route},
		.keeps_path = true};
	const struct reach *open = audit_reach_of(p->open),
			   *restricted = audit_reach_of(p->restricted);
	struct audit *s = p->audit;

	/* A rewrite to a fixed path publishes that path on purpose. */
	if ((open ? open->is_fixed : !restricted) || p->open.route->private_path)
		return false;
	for (unsigned n = 0; audit_spend(s, WORK_TRY) && sample_make(s->sample, &plan, n); n++)
		if (sample_route(s->sample, p->restricted.listener, &plan) == p->restricted.route &&
			try_starts(p, &plan,
				arena_strdup(
					s->scratch, sent_path(s, p->restricted, s->sample->path))))
			return true;
	return false;
}

/* --- pairs of routes --- */

/* Returns the route whose servers a rule protects. For a block, that is the one behind it. */
static const struct config_route *protected_by(const struct pair *p)
{
	const struct config_listener *l = p->restricted.listener;
	const struct config_route *restricted = p->restricted.route;

	if (!config_route_refuses(restricted))
		return restricted;
	for (int at = audit_first_host(l, p->host); at >= 0; at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes - l->hosts[at].n_discovered &&
				   audit_spend(p->audit, WORK_LOOK);
			i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			if (r == p->open.route ||
				(config_route_has_backends(r) && !r->match &&
					route_has_path(r, span_str(restricted->path))))
				return r;
		}
	return restricted;
}

/* Scans the host's routes if the rule is a block, so test this last. */
static bool has_same_servers(const struct pair *p)
{
	return audit_share_servers(p->audit, protected_by(p), p->open.route);
}

static bool try_listener(struct pair p)
{
	char name[HOSTNAME_SIZE];
	enum access_answer is_closed =
		audit_listener_is_closed(p.open.listener, sample_host(p.host, name));

	p.is_doubtful = is_closed == ACCESS_PARTLY;
	if (p.is_doubtful)
		p.client = sample_ipv6_stranger;
	return is_closed != ACCESS_YES && has_same_servers(&p) &&
	       try_same_path(&p, p.host, DETOUR_LISTENER);
}

/* The result is the same for each host that the two routes share, so several names are tried only once. */
static bool try_names(const struct pair *p)
{
	const struct config_route *open = p->open.route;

	if (open->n_names > 1 && !audit_is_first_try(p->audit, p->restricted, p->open))
		return false;
	for (size_t i = 0; i == 0 || i < open->n_names; i++) {
		const char *other = open->n_names > 0 ? open->names[i] : NULL;

		if (audit_has_host(p->audit, p->restricted.route, other))
			continue;
		if (!has_same_servers(p))
			return false;
		if (try_same_path(p, other, DETOUR_NAME))
			return true;
	}
	return false;
}

static bool try_detours(const struct pair *p)
{
	const struct config_route *restricted = p->restricted.route;

	if (p->restricted.listener != p->open.listener)
		return try_listener(*p);
	if (((!is_other_site(p, restricted) || has_same_servers(p)) &&
		    try_same_path(p, p->host, DETOUR_NONE)) ||
		try_names(p))
		return true;
	return config_route_has_backends(restricted) && has_same_servers(p) && try_rewrites(p);
}

static bool may_meet(const struct pair *p)
{
	const char *a = p->restricted.route->path, *b = p->open.route->path;

	return strncasecmp(a, b, strnlen(a, strlen(b))) == 0 ||
	       ((audit_reach_of(p->restricted) || audit_reach_of(p->open)) &&
		       audit_share_servers(p->audit, p->restricted.route, p->open.route));
}

void audit_try_pair(
	struct audit *s, struct route_ref restricted, struct route_ref open, const char *host)
{
	struct pair p = {.audit = s, .restricted = restricted, .open = open, .host = host};

	if (restricted.route == open.route || !audit_is_restricted(restricted) ||
		!audit_is_candidate(open) || !may_meet(&p) ||
		(config_route_site(open.route)->is_public && !is_same_site(&p)) ||
		audit_is_reported(s, restricted, open))
		return;
	if (!audit_spend(s, WORK_TRY) || !audit_find_evader(restricted, open, &p.client) ||
		inheritance_is_login_service(restricted.listener, restricted.route, open.route,
			s->sample->sees_containers) ||
		!try_detours(&p))
		return;
	audit_mark_reported(s, restricted, open);
}

void audit_note_rewrite(
	struct audit *s, struct route_ref restricted, struct route_ref open, const char *host)
{
	struct pair p = {s, restricted, open, host, .only_notes = true};
	struct sample_plan plan = {.host = host, .routes = {open.route}};

	if (!audit_find_evader(restricted, open, &p.client))
		return;
	try_rewrites(&p);
	/* A rewrite can also lead below the protected path. */
	plan.client = p.client;
	for (unsigned n = 0; n < SAMPLE_ENDINGS && sample_make(s->sample, &plan, n); n++)
		if (sample_route(s->sample, open.listener, &plan) == open.route)
			gets_through(&p, DETOUR_REWRITE);
}
