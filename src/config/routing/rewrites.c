/* Finds rewrites that lead into a protected path. A rewritten request is not routed again. */
#include "config/routing/internal.h"

#include "config/middleware/settings.h"
#include "config/routing/check.h"
#include "config/routing/condition.h"
#include "http/path.h"

/* The paths that a route can send to its servers. */
struct reach {
	const struct config_route *route;
	const char *start; /* of every such path */
	bool is_whole;	   /* the client cannot add to it */
	bool is_rewritten;
};

static bool is_under(const char *path, const char *prefix)
{
	return http_path_is_under(span_str(path), span_str(prefix));
}

static void set_reach(struct reach *reach, const char *start, bool is_whole)
{
	*reach = (struct reach){reach->route, start, is_whole, true};
}

static void strip(struct reach *reach, const struct config_rewrite *w)
{
	for (size_t i = 0; i < w->strip_prefixes.n; i++) {
		const char *prefix = w->strip_prefixes.items[i];
		size_t n = strlen(prefix);

		if (text_starts(reach->start, prefix))
			return set_reach(
				reach, reach->start + n - (prefix[n - 1] == '/'), reach->is_whole);
		if (!reach->is_whole && text_starts(prefix, reach->start))
			return set_reach(reach, "", false);
	}
	if (w->strip_regex && !reach->is_whole)
		set_reach(reach, "", false);
}

static void substitute(
	struct arena *arena, struct reach *reach, const struct config_substitution *sub)
{
	const char *pattern = regex_pattern(sub->pattern);
	int n = pattern[0] == '^' ? (int)strcspn(sub->replacement, "$") : 0;

	set_reach(reach, arena_printf(arena, "%.*s", n, sub->replacement), false);
}

/* A prefix that the listener adds to all paths cannot turn one route's path into another's. */
static struct reach reach_of(
	struct arena *arena, const struct config_listener *l, const struct config_route *route)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t of_listener = config_middleware_chain(l, NULL, groups);
	size_t n = route->action == ACTION_BACKEND ? config_middleware_chain(l, route, groups) : 0;
	struct reach reach = {route, route->path, route->exact, false};

	for (size_t i = 0; i < n; i++) {
		const struct config_rewrite *w = &groups[i]->rewrite;

		strip(&reach, w);
		if (w->path)
			set_reach(&reach, w->path, true);
		if (w->substitution.pattern)
			substitute(arena, &reach, &w->substitution);
		if (w->add_prefix && i >= of_listener)
			set_reach(&reach, arena_printf(arena, "%s%s", w->add_prefix, reach.start),
				reach.is_whole);
	}
	return reach;
}

/* --- one pair of routes --- */

static bool overlaps(const struct reach *open, const char *path)
{
	return is_under(open->start, path) || (!open->is_whole && text_starts(path, open->start));
}

/* A rule for an ending, such as "*.env", applies to the path before the rewrite too. */
static bool tests_reached_path(const struct config_condition *c, const struct reach *open)
{
	for (size_t i = 0; i < c->n_children; i++)
		if (tests_reached_path(&c->children[i], open))
			return true;
	if (c->kind == CONDITION_PATH && c->test == CONDITION_REGEX)
		return strstr(c->value, "^/") && overlaps(open, "/");
	return c->kind == CONDITION_PATH && overlaps(open, c->value);
}

/* A fixed path below a protected catch-all route is a deliberate exception. */
static bool reaches(const struct reach *open, const struct config_route *guard)
{
	if (guard->path[0])
		return overlaps(open, guard->path);
	if (guard->match && tests_reached_path(guard->match, open))
		return true;
	return guard->action == ACTION_BACKEND && !guard->exact && !open->is_whole &&
	       text_starts("/", open->start) && config_route_is_protected(guard) &&
	       !config_route_is_protected(open->route);
}

static bool share_backend(const struct config_route *a, const struct config_route *b)
{
	for (size_t i = 0; i < config_route_n_backends(a); i++)
		for (size_t k = 0; k < config_route_n_backends(b); k++)
			if (config_route_backend(a, i) == config_route_backend(b, k))
				return true;
	return false;
}

/* A fixed refusal guards the backend that would otherwise get its path. */
static bool guards_backend_of(const struct config_listener *l, int host,
	const struct config_route *guard, const struct config_route *open)
{
	if (guard->action == ACTION_BACKEND)
		return share_backend(guard, open);
	for (int at = host; at >= 0; at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			if (r->action == ACTION_BACKEND && is_under(guard->path, r->path))
				return share_backend(r, open);
		}
	return config_route_is_protected(guard);
}

/* Tests whether a route below `open` guards the paths that become those of `guard`. That cannot be
 * enough if `open` also matches within a segment: stripping "/api" turns "/apiadmin" into "/admin". */
static bool is_covered(const struct config_listener *l, const struct config_host *host,
	const struct reach *open, const struct config_route *guard)
{
	const char *base = open->route->path;
	const char *rest =
		text_starts(guard->path, open->start) ? guard->path + strlen(open->start) : "";

	for (size_t i = 0; base[0] && !open->route->all_endings && i < host->n_routes; i++) {
		const struct config_route *r = &l->routes[host->routes[i]];

		if (is_under(r->path, base) && config_route_has_extra_guard(r, open->route) &&
			(r == guard || !guard->path[0] || is_under(rest, r->path + strlen(base))))
			return true;
	}
	return false;
}

/* --- all routes --- */

/* Searches the routes for `host` and, if `open` is one of them, those for less specific hosts. */
static const struct config_route *find_evaded(
	const struct config_listener *l, int host, int open_host, const struct reach *open)
{
	for (int at = host; at >= 0; at = host == open_host ? l->hosts[at].next : -1)
		for (size_t i = 0; i < l->hosts[at].n_routes; i++) {
			const struct config_route *guard = &l->routes[l->hosts[at].routes[i]];

			if (!guard->closed && config_route_has_extra_guard(guard, open->route) &&
				reaches(open, guard) &&
				guards_backend_of(l, host, guard, open->route) &&
				!is_covered(l, &l->hosts[host], open, guard))
				return guard;
		}
	return NULL;
}

void config_check_rewrites(
	struct config_reader *r, const config_setting_t *routes, const struct config_listener *l)
{
	struct reach *all = arena_array(r->scratch, l->n_routes, sizeof(*all));

	for (size_t i = 0; l->mode == MODE_HTTP && i < l->n_routes; i++)
		all[i] = reach_of(r->scratch, l, &l->routes[i]);
	for (int host = 0; host < (int)l->n_hosts; host++)
		for (int at = host; at >= 0; at = l->hosts[at].next)
			for (size_t i = 0; i < l->hosts[at].n_routes; i++) {
				uint16_t open = l->hosts[at].routes[i];
				const struct config_route *guard =
					all[open].is_rewritten
						? find_evaded(l, host, at, &all[open])
						: NULL;

				if (!guard)
					continue;
				all[open].is_rewritten = false;
				config_warning(r, config_element(routes, open),
					"rewrites the path, so clients can bypass the protection "
					"of the "
					"route at line %d; protect the paths before the rewrite "
					"too, "
					"and rewrite only on routes that have `path`",
					guard->line);
			}
}
