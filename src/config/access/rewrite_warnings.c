/* Warns about rewrites that lead into a protected path. Each route is compared with a bounded number of
 * rules for its own hosts and servers, so the time is linear. */
#include "config/access/rewrites.h"

#include "config/reader/keys.h"
#include "wording/check_output.h"

/* The rules of a host are listed under OWN, and under BELOW for each less specific host. */
#define OWN "own"
#define BELOW "below"

struct search {
	struct config_reader *reader;
	const struct rewrites *rewrites;
	struct config_index rules; /* (host and group, OWN or BELOW) -> struct route_list * */
	struct config_index protected_routes; /* (host, path) -> the first protected route */
	bool *is_reported;		      /* by route */
	const struct refused_rewrite *refused;
};

static void list_rule(struct search *s, const struct protected_target *g, size_t group)
{
	const struct rewrites *w = s->rewrites;

	for (int at = g->host; at >= 0; at = w->listener->hosts[at].next)
		route_list_add(&s->rules, rewrites_scope(w, at, group), at == g->host ? OWN : BELOW,
			g->route, g->host);
}

/* The servers behind a refusal can depend on the host, so refusals also have a group of their own. */
static void index_host(struct search *s, int host)
{
	const struct rewrites *w = s->rewrites;
	const struct config_host *h = &w->listener->hosts[host];
	struct protected_target g;

	for (size_t i = 0; i < h->n_routes; i++) {
		const struct config_route *r = &w->listener->routes[h->routes[i]];

		if (!rewrites_describe(w, host, r, &g))
			continue;
		config_index_add(
			&s->protected_routes, (size_t)host, span_str(r->path), h->routes[i]);
		for (size_t k = 0; g.carrier && k < config_route_n_backends(g.carrier); k++)
			list_rule(s, &g, w->servers[config_route_backend(g.carrier, k)].group);
		if (g.carrier != r)
			list_rule(s, &g, w->n_backends);
	}
}

/* Tests whether a route below `open` protects the paths that become the protected ones. That cannot be
 * enough if `open` also matches within a segment: stripping "/api" turns "/apiadmin" into "/admin". */
static bool is_covered(struct search *s, const struct config_route *open, const char *start,
	const struct protected_target *g)
{
	size_t base = strlen(open->path);
	char path[sizeof(g->path) + ANNOUNCED_PATH_MAX];

	if (base == 0 || open->all_endings || !text_starts(g->path, start))
		return false;
	if (text_starts(g->route->path, open->path) && g->route->path[base] == '/')
		return true;
	snprintf(path, sizeof(path), "%s%s", open->path, g->path + strlen(start));
	for (size_t n = strlen(path); n > base; n--)
		if ((!path[n] || path[n] == '/') &&
			config_index_find(&s->protected_routes, (size_t)g->host,
				span_of(path, n)) != CONFIG_INDEX_NONE)
			return true;
	return false;
}

/* Tests whether all rewritten paths belong to a route below the protected one. */
static bool is_overridden(
	const struct rewrites *w, const char *start, const struct protected_target *g)
{
	const struct config_route *r = rewrites_find_carrier(w, g->host, start);

	return r && !g->is_moved && !r->exact && !r->match && r->priority >= g->route->priority &&
	       strlen(r->path) > strlen(g->route->path);
}

/* Tests whether the path of `inner` lies within that of `outer` in the same way before and after. */
static bool moves_with(const struct rewrites *w, const struct config_route *inner,
	const struct config_route *outer)
{
	const char *to = w->reaches[inner - w->listener->routes].moved_to;
	const char *base = w->reaches[outer - w->listener->routes].moved_to;

	return to && base && text_starts(inner->path, outer->path) && text_starts(to, base) &&
	       text_eq(to + strlen(base), inner->path + strlen(outer->path));
}

static bool can_be_refused(
	struct search *s, const struct config_route *open, const struct protected_target *g)
{
	const struct rewrites *w = s->rewrites;

	/* A prefix that a site passes on to its `paths` takes no request from one to another. */
	if (config_route_site(open) == config_route_site(g->route) &&
		(moves_with(w, open, g->route) || moves_with(w, g->route, open)))
		return false;
	for (const struct reach *reach = &w->reaches[open - w->listener->routes];
		reach && reach->is_rewritten; reach = reach->may_miss ? reach->unmatched : NULL)
		if (rewrites_judge(w, open, reach, g, span_of(NULL, 0)) == REWRITE_REFUSED &&
			!is_covered(s, open, reach->start, g) && !is_overridden(w, reach->start, g))
			return true;
	return false;
}

/* `host` is that of `open`, or -1 to use that of each rule. */
static const struct config_route *search_list(
	struct search *s, const struct config_route *open, int host, size_t scope, const char *key)
{
	const struct rewrites *w = s->rewrites;
	struct protected_target g;

	for (const struct route_list *e = route_list_find(&s->rules, scope, span_str(key)); e;
		e = e->next)
		if (rewrites_describe(w, host >= 0 ? host : e->host, e->route, &g) &&
			(!g.carrier || server_sets_are_shared(w->servers, open, g.carrier)) &&
			can_be_refused(s, open, &g))
			return e->route;
	return NULL;
}

static const struct config_route *find_evaded(
	struct search *s, const struct config_route *open, int host)
{
	const struct rewrites *w = s->rewrites;
	size_t n = config_route_n_backends(open);
	const struct config_route *found = NULL;

	for (size_t i = 0; i <= n && !found; i++) {
		size_t group =
			i < n ? w->servers[config_route_backend(open, i)].group : w->n_backends;

		found = search_list(s, open, -1, rewrites_scope(w, host, group), BELOW);
		for (int at = host; at >= 0 && !found; at = w->listener->hosts[at].next)
			found = search_list(s, open, host, rewrites_scope(w, at, group), OWN);
	}
	return found;
}

/* Warns about a configured route, and lists any route that is refused. */
static void report(struct search *s, const config_setting_t *routes, uint16_t open,
	const struct config_route *owner)
{
	const struct config_listener *l = s->rewrites->listener;
	struct refused_rewrite *entry = arena_alloc(s->reader->config->arena, sizeof(*entry));

	*entry = (struct refused_rewrite){s->refused, &l->routes[open], owner};
	s->refused = entry;
	if (open < l->n_routes - l->n_discovered)
		config_warning_unlisted(s->reader, config_element(routes, open),
			CHECK_OUTPUT_REWRITE_REFUSED
			" that would bypass the protection of the "
			"route at line %d get 403; to serve them, add a route with the same "
			"protection for the path before the rewrite",
			owner->line);
}

/* Reports each route once, even if it has several hosts. */
static void report_all(struct search *s, const config_setting_t *routes)
{
	const struct rewrites *w = s->rewrites;
	const struct config_listener *l = w->listener;

	for (int host = 0; host < (int)l->n_hosts; host++)
		for (size_t i = 0; i < l->hosts[host].n_routes; i++) {
			uint16_t open = l->hosts[host].routes[i];
			const struct config_route *owner =
				w->reaches[open].is_rewritten && !s->is_reported[open]
					? find_evaded(s, &l->routes[open], host)
					: NULL;

			if (!owner)
				continue;
			s->is_reported[open] = true;
			report(s, routes, open, owner);
		}
}

const struct refused_rewrite *rewrites_list_refused(
	struct config_reader *r, const config_setting_t *routes, const struct rewrites *w)
{
	struct search s = {r, w, {.arena = r->scratch}, {.arena = r->scratch},
		.is_reported = arena_array(r->scratch, w->listener->n_routes, sizeof(bool))};

	for (int host = 0; host < (int)w->listener->n_hosts; host++)
		index_host(&s, host);
	report_all(&s, routes);
	return s.refused;
}
