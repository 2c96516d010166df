/* Finds the routes that take requests which the guard of another route is meant for. A guard is meant for
 * the requests that its route matches, and for those that bring the same path to the same servers under
 * another name of the site, through another listener or by a rewrite. */
#include "explain/doors/internal.h"

#include "config/protection/prepare.h"
#include "config/protection/rewrites.h"
#include "hostmatch/precedence.h"
#include "runtime/guards/rewritten.h"
#include "runtime/route.h"

#include <stdio.h>

/* How a request gets to the open route. */
enum detour { DETOUR_NONE, DETOUR_NAME, DETOUR_LISTENER, DETOUR_REWRITE };

struct pair {
	struct search *search;
	struct way guard, open;
	const char *host; /* a pattern that both have; NULL: any name */
	struct addr client;
};

bool doors_has_host(const struct config_route *r, const char *pattern)
{
	for (size_t i = 0; pattern && i < r->n_names; i++)
		if (precedence_host_covers(r->names[i], pattern))
			return true;
	return r->n_names == 0;
}

int doors_first_host(const struct config_listener *l, const char *pattern)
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
	return config_route_site(p->guard.route) == config_route_site(p->open.route);
}

/* A guard for all of a wildcard, or of all names, is a site of its own. */
static bool is_other_site(const struct pair *p, const struct config_route *guard)
{
	const struct config_listener *l = p->open.listener;
	const struct config_host *h;

	if (doors_is_router(p->guard) || !is_whole_host(guard) || !p->host ||
		route_has_exact_host(guard, p->host))
		return false;
	h = &l->hosts[doors_first_host(l, p->host)];
	for (size_t i = h->n_routes - h->n_discovered;
		i-- > 0 && doors_spend(p->search, WORK_LOOK);)
		if (is_whole_host(&l->routes[h->routes[i]]))
			return true;
	return false;
}

/* --- reports --- */

/* Another application below a wildcard is no part of the wildcard's site. */
static bool leads_into_paths(const struct pair *p, enum detour detour)
{
	const struct config_route *site = config_route_site(p->guard.route);

	return doors_has_paths(p->guard) && !doors_depends_on_star(p->guard) &&
	       (detour != DETOUR_NONE || is_same_site(p) || !is_other_site(p, site) ||
		       doors_share_servers(p->search, site, p->open.route) ||
		       doors_share_servers(p->search, p->guard.route, p->open.route));
}

static bool lists_hosts_of(const struct config_route *r, const struct config_route *other)
{
	for (size_t i = 0; i < other->n_names; i++)
		if (!route_has_exact_host(r, other->names[i]))
			return false;
	return other->n_names > 0 || r->n_names == 0;
}

static const char *fix_of(const struct pair *p, enum detour detour, enum evaded evaded)
{
	const struct config_route *guard = p->guard.route, *open = p->open.route;
	bool is_narrower = strlen(open->path) < strlen(guard->path);
	struct search *s = p->search;

	if (detour == DETOUR_REWRITE)
		return text_eq(s->visit->path, open->path[0] ? open->path : "/")
			       ? "repeat that access rule here"
			       : arena_printf(s->scratch, "give %s the same access rule",
					 s->visit->target);
	if (detour == DETOUR_LISTENER)
		return "add the same access rule on this listener";
	if (evaded == EVADED_BLOCK && detour == DETOUR_NONE)
		return arena_printf(
			s->scratch, "set priority = %d on that block", open->priority + 1);
	if (is_same_site(p) && guard->nesting && is_narrower)
		return arena_printf(
			s->scratch, "set priority = %d on that access rule", open->priority + 1);
	if (is_narrower || (guard->match && is_whole_host(open)))
		return !guard->nesting && lists_hosts_of(open, guard)
			       ? "move that access rule into the paths of this site"
			       : "add that access rule to the paths of this site";
	if (guard->match && !open->match)
		return "add a copy of this entry with that match and access rule";
	if (detour == DETOUR_NONE && !open->nesting && !guard->nesting && !guard->match &&
		!is_whole_host(open) && lists_hosts_of(guard, open))
		return "move this entry into the paths of that site";
	return "repeat that access rule here";
}

static void report(const struct pair *p, enum detour detour, enum evaded evaded)
{
	static const char *const names[] = {[EVADED_BLOCK] = "block",
		[EVADED_LOGIN] = "login",
		[EVADED_ALLOW] = "allow list",
		[EVADED_DENY] = "deny list"};
	struct search *s = p->search;

	if (doors_is_router(p->open))
		return doors_add_visit(s, p->guard, false,
			arena_printf(s->scratch,
				"gets past this %s through a router of container %s; add that host "
				"to this site, or give it a site with public = true if this is "
				"intended",
				names[evaded], doors_container(p->open.route)));
	if (doors_is_router(p->guard))
		return doors_add_visit(s, p->open, false,
			arena_printf(s->scratch,
				"gets past the %s in the labels of container %s; repeat that "
				"access rule for this path%s",
				names[evaded], doors_container(p->guard.route),
				doors_mark_advice(p->open)));
	doors_add_visit(s, p->open, leads_into_paths(p, detour),
		arena_printf(s->scratch, "gets past the %s at %s%s; %s%s", names[evaded],
			doors_line(s, p->guard.route, p->open.route),
			detour == DETOUR_NONE ? "" : " to the same servers",
			fix_of(p, detour, evaded), doors_mark_advice(p->open)));
}

/* --- trying requests --- */

const struct reach *doors_reach_of(struct way w)
{
	const struct rewrites *all = w.listener->protection->rewrites;
	const struct reach *reach = all ? &all->reaches[w.route - w.listener->routes] : NULL;

	return reach && reach->is_rewritten ? reach : NULL;
}

static const char *sent_path(struct search *s, struct way w, const char *path)
{
	return rewrites_apply(s->scratch, w.listener, w.route, path, &(unsigned){0});
}

static bool is_refused_after_rewrite(struct search *s, struct way w)
{
	struct match_input in = visit_input(s->visit, w.listener);
	struct http_request request = s->visit->request;
	struct config_listener own = visit_listener(s->visit, w.listener);
	struct config_protection protection = *own.protection;
	struct rewritten_limits limits;
	struct rewrites rewrites;
	unsigned missed;

	if (!doors_reach_of(w))
		return false;
	rewrites = *protection.rewrites;
	rewrites.listener = &own;
	protection.rewrites = &rewrites;
	own.protection = &protection;
	request.path = span_str(
		rewrites_apply(s->scratch, w.listener, w.route, s->visit->target, &missed));
	in.request = &request;
	return !span_eq(request.path, s->visit->request.path) &&
	       rewritten_evades_guard(&own, (int)(w.route - own.routes), missed, &in, &limits);
}

/* Reports the current request, which takes the open route, if it gets past the guard. */
static bool gets_through(const struct pair *p, enum detour detour)
{
	enum evaded evaded = doors_evaded(p->guard, p->open, &p->search->visit->client);

	if (evaded == EVADED_NOTHING || is_refused_after_rewrite(p->search, p->open))
		return false;
	if (p->search->visit->sees_containers &&
		doors_labels_intend(p->search, p->guard, p->open, p->host))
		return false;
	if (p->search->is_screening &&
		!doors_leaving_out_helps(p->search, p->guard, p->open, evaded))
		return false;
	report(p, detour, evaded);
	return true;
}

static bool try_same_path(const struct pair *p, const char *host, enum detour detour)
{
	struct visit_plan plan = {
		.host = host, .client = p->client, .routes = {p->guard.route, p->open.route}};
	struct search *s = p->search;
	struct visit *v = s->visit;

	for (unsigned n = 0; doors_spend(s, WORK_TRY) && visit_make(v, &plan, n); n++) {
		const struct config_route *taken;

		if (!visit_matches(v, p->guard.listener, p->guard.route) ||
			!visit_matches(v, p->open.listener, p->open.route) ||
			(detour != DETOUR_NAME && !doors_has_host(p->guard.route, v->host)))
			continue;
		taken = visit_route(v, p->open.listener, &plan);
		if (taken == p->guard.route) /* their order is the same for all requests */
			return false;
		if (taken == p->open.route && gets_through(p, detour))
			return true;
	}
	return false;
}

/* Tries `start` with each ending of `wanted`, the path that the servers must get. */
static bool try_endings(
	const struct pair *p, struct visit_plan *plan, struct span start, const char *wanted)
{
	struct search *s = p->search;
	char path[VISIT_TEXT_SIZE];

	for (size_t i = 0; i <= strlen(wanted); i++) {
		if ((wanted[i] && wanted[i] != '/') || !doors_spend(s, WORK_TRY))
			continue;
		snprintf(path, sizeof(path), "%.*s%s", (int)start.n,
			start.n > 0 ? (const char *)start.p : "", wanted + i);
		visit_set_path(s->visit, path);
		if (visit_route(s->visit, p->open.listener, plan) == p->open.route &&
			text_eq(sent_path(s, p->open, s->visit->path), wanted) &&
			gets_through(p, DETOUR_REWRITE))
			return true;
	}
	return false;
}

/* A request for the open route starts with its path, or with what one of its rewrites looks for. */
static bool try_starts(const struct pair *p, struct visit_plan *plan, const char *wanted)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];
	bool found = try_endings(p, plan, span_str(p->open.route->path), wanted);

	for (size_t i = config_middleware_chain(p->open.listener, p->open.route, chain); i-- > 0;) {
		const struct config_rewrite *w = &chain[i]->rewrite;

		for (size_t k = 0; k < w->strip_prefixes.n && !found; k++)
			found = try_endings(p, plan, span_str(w->strip_prefixes.items[k]), wanted);
		if (w->substitution.pattern && !found)
			found = try_endings(p, plan, regex_prefix(w->substitution.pattern), wanted);
	}
	return found;
}

static bool try_rewrites(const struct pair *p)
{
	struct visit_plan plan = {.host = p->host,
		.client = p->client,
		.routes = {p->guard.route, p->open.route},
		.keeps_path = true};
	const struct reach *open = doors_reach_of(p->open), *guard = doors_reach_of(p->guard);
	struct search *s = p->search;

	/* A rewrite to a fixed path publishes that path on purpose. */
	if ((open ? open->is_fixed : !guard) || p->open.route->private_path)
		return false;
	for (unsigned n = 0; doors_spend(s, WORK_TRY) && visit_make(s->visit, &plan, n); n++)
		if (visit_route(s->visit, p->guard.listener, &plan) == p->guard.route &&
			try_starts(p, &plan,
				arena_strdup(s->scratch, sent_path(s, p->guard, s->visit->path))))
			return true;
	return false;
}

/* --- pairs of routes --- */

/* Returns the route whose servers a guard protects. For a block, that is the one behind it. */
static const struct config_route *protected_by(const struct pair *p)
{
	const struct config_listener *l = p->guard.listener;
	const struct config_route *guard = p->guard.route;

	if (!config_route_refuses(guard))
		return guard;
	for (int at = doors_first_host(l, p->host); at >= 0; at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes - l->hosts[at].n_discovered &&
				   doors_spend(p->search, WORK_LOOK);
			i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			if (r == p->open.route || (config_route_has_backends(r) && !r->match &&
							  route_has_path(r, span_str(guard->path))))
				return r;
		}
	return guard;
}

/* Scans the host's routes if the guard is a block, so test this last. */
static bool has_same_servers(const struct pair *p)
{
	return doors_share_servers(p->search, protected_by(p), p->open.route);
}

static bool try_detours(const struct pair *p)
{
	const struct config_route *guard = p->guard.route, *open = p->open.route;
	char name[HOSTNAME_SIZE];

	if (p->guard.listener != p->open.listener)
		return has_same_servers(p) &&
		       !doors_listener_is_closed(p->open.listener, visit_host(p->host, name)) &&
		       try_same_path(p, p->host, DETOUR_LISTENER);
	if ((!is_other_site(p, guard) || has_same_servers(p)) &&
		try_same_path(p, p->host, DETOUR_NONE))
		return true;
	for (size_t i = 0; i == 0 || i < open->n_names; i++) {
		const char *other = open->n_names > 0 ? open->names[i] : NULL;

		if (!doors_has_host(guard, other) && has_same_servers(p) &&
			try_same_path(p, other, DETOUR_NAME))
			return true;
	}
	return !p->search->skips_rewrites && config_route_has_backends(guard) &&
	       has_same_servers(p) && try_rewrites(p);
}

static bool may_meet(const struct pair *p)
{
	const char *a = p->guard.route->path, *b = p->open.route->path;

	return strncasecmp(a, b, strnlen(a, strlen(b))) == 0 ||
	       ((doors_reach_of(p->guard) || doors_reach_of(p->open)) &&
		       doors_share_servers(p->search, p->guard.route, p->open.route));
}

void doors_try_pair(struct search *s, struct way guard, struct way open, const char *host)
{
	struct pair p = {.search = s, .guard = guard, .open = open, .host = host};

	if (guard.route == open.route || !doors_examines(s, open) || !doors_is_guard(guard) ||
		!doors_is_candidate(open) || !may_meet(&p) ||
		(config_route_site(open.route)->is_public && !is_same_site(&p)) ||
		doors_is_reported(s, guard, open))
		return;
	if (!doors_spend(s, WORK_TRY) || !doors_find_evader(guard, open, &p.client) ||
		doors_is_login_service(s, guard, open) || !try_detours(&p))
		return;
	doors_mark_reported(s, guard, open);
}
