#include "config/access/rewrites.h"

#include "config/middleware/path_rewrite.h"
#include "config/routing/condition.h"
#include "http/path.h"

#include <stdio.h>

enum { ROUTE_LIST_MAX = 32 };

/* --- the paths that a route can produce --- */

static void set_reach(struct reach *reach, const char *start, bool is_whole, bool is_moved)
{
	reach->start = start;
	reach->is_whole = is_whole;
	reach->is_moved = is_moved && (reach->is_moved || !reach->is_rewritten);
	reach->is_rewritten = true;
}

static void strip(struct reach *reach, const struct config_rewrite *w)
{
	for (size_t i = 0; i < w->strip_prefixes.n; i++) {
		const char *prefix = w->strip_prefixes.items[i];
		size_t n = strlen(prefix);

		if (text_starts(reach->start, prefix))
			return set_reach(reach, reach->start + n - (prefix[n - 1] == '/'),
				reach->is_whole, true);
		if (!reach->is_whole && text_starts(prefix, reach->start))
			return set_reach(reach, "", false, false);
	}
	if (w->strip_regex)
		set_reach(reach, "", false, false);
}

/* Joins two paths with one slash, as `add_prefix` does. */
static const char *prepend(struct arena *arena, const char *prefix, const char *path)
{
	size_t n = strlen(prefix);

	return arena_printf(arena, "%.*s%s", (int)(n - (prefix[n - 1] == '/')), prefix, path);
}

static void substitute(
	struct arena *arena, struct reach *reach, const struct config_substitution *sub)
{
	const char *pattern = regex_pattern(sub->pattern);
	int n = pattern[0] == '^' ? (int)strcspn(sub->replacement, "$") : 0;

	set_reach(reach, arena_printf(arena, "%.*s", n, sub->replacement), false, false);
}

/* Applies a rewrite to *path, which is "" if nothing is left of it. Returns whether `regex` matched. */
static bool apply(struct arena *arena, const struct config_rewrite *w, const char **path)
{
	bool is_empty = !(*path)[0];
	struct path_rewrite result;

	if (path_rewrite_apply(w, span_str(is_empty ? "/" : *path), is_empty, &result) !=
		REGEX_MATCH)
		return false;
	*path = arena_printf(arena, "%.*s", result.is_empty ? 0 : (int)result.path.n,
		(const char *)result.path.p);
	return result.has_regex_matched;
}

/* Tests whether a substitution replaces the whole path with a constant. */
static bool is_constant(const struct config_substitution *sub)
{
	const char *pattern = regex_pattern(sub->pattern), *any = strstr(pattern, ".*");

	return pattern[0] == '^' && !strchr(sub->replacement, '$') &&
	       (pattern[strlen(pattern) - 1] == '$' || text_eq(any, ".*") || text_eq(any, ".*)"));
}

/* Applies a rewrite to reach->literal. A constant `regex` is assumed to match. */
static void rewrite_literal(struct arena *arena, struct reach *reach, struct config_rewrite w)
{
	if (w.substitution.pattern && is_constant(&w.substitution)) {
		w.path = w.substitution.replacement;
		w.substitution.pattern = NULL;
	}
	reach->is_fixed |= w.path != NULL;
	apply(arena, &w, &reach->literal);
}

/* With `missed_from`, assumes that no `regex` matches from that position of the middleware chain on. */
static struct reach reach_of(struct arena *arena, const struct config_listener *l,
	const struct config_route *route, const size_t *missed_from)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t of_listener = config_middleware_chain(l, NULL, groups);
	size_t n = config_route_has_backends(route) ? config_middleware_chain(l, route, groups) : 0;
	struct reach reach = {.start = route->path,
		.is_whole = route->exact,
		.literal = route->path[0] ? route->path : "/",
		.is_fixed = route->exact};

	for (size_t i = 0; i < n; i++) {
		struct config_rewrite w = groups[i]->rewrite;

		reach.last = config_rewrites_path(&w) ? groups[i] : reach.last;
		if (missed_from && i >= *missed_from)
			w.substitution.pattern = NULL;
		if (i < of_listener)
			w.add_prefix = NULL;
		strip(&reach, &w);
		if (w.path)
			set_reach(&reach, w.path, true, false);
		if (w.substitution.pattern)
			substitute(arena, &reach, &w.substitution);
		if (w.add_prefix)
			set_reach(&reach, prepend(arena, w.add_prefix, reach.start), reach.is_whole,
				true);
		rewrite_literal(arena, &reach, w);
	}
	reach.literal = reach.literal[0] ? reach.literal : "/";
	return reach;
}

const char *rewrites_apply(struct arena *arena, const struct config_listener *l,
	const struct config_route *route, const char *path, unsigned *ret_missed)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(l, route, groups);

	*ret_missed = 0;
	for (size_t i = 0; i < n; i++) {
		const struct config_rewrite *w = &groups[i]->rewrite;
		bool has_matched = apply(arena, w, &path);

		if (w->substitution.pattern)
			*ret_missed = has_matched ? 0 : *ret_missed + 1;
	}
	return path[0] ? path : "/";
}

/* Returns the prefix by which an expression replaces the route's path, or NULL if it does more. */
static const char *moved_by_regex(struct arena *arena, const struct config_route *route)
{
	static const struct config_listener plain;
	const char *rest = route->exact ? "" : "/~0/a.b";
	const char *path = route->exact ? route->path : prepend(arena, route->path, rest);
	const char *result = rewrites_apply(arena, &plain, route, path, &(unsigned){0});

	if (text_eq(result, path) || !text_ends(result, rest))
		return NULL;
	return arena_printf(arena, "%.*s", (int)(strlen(result) - strlen(rest)), result);
}

/* Fills in the route's reach, and its `unmatched` list with one entry per `regex`. */
static void list_reaches(struct arena *arena, const struct config_listener *l,
	const struct config_route *route, struct reach *reach)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];

	*reach = reach_of(arena, l, route, NULL);
	reach->moved_to = reach->is_moved ? reach->start : NULL;
	/* Outside `paths`, this would refuse requests that released versions serve. */
	if (route->nesting > 0 && route->path[0] && reach->is_rewritten && !reach->is_moved &&
		!reach->is_whole)
		reach->moved_to = moved_by_regex(arena, route);
	for (size_t i = config_middleware_chain(l, route, groups); i-- > 0;) {
		struct reach *unmatched;

		if (!groups[i]->rewrite.substitution.pattern)
			continue;
		unmatched = arena_alloc(arena, sizeof(*unmatched));
		*unmatched = reach_of(arena, l, route, &i);
		reach->unmatched = unmatched;
		reach = unmatched;
	}
}

static const char *added_by(struct arena *arena, const struct config_listener *l)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(l, NULL, groups);
	const char *added = "";

	for (size_t i = 0; i < n; i++)
		if (groups[i]->rewrite.add_prefix)
			added = prepend(arena, groups[i]->rewrite.add_prefix, added);
	return added;
}

/* --- what a route protects --- */

static bool is_protected(const struct config_route *r)
{
	return !r->closed && (config_route_has_backends(r) || config_route_refuses(r)) &&
	       (r->rules.n > 0 || r->may_inherit || r->may_keep_routers);
}

/* Returns the backend route with the longest prefix of the path, or NULL. */
static const struct config_route *find_carrier(const struct rewrites *w, int host, const char *path)
{
	for (int at = host; at >= 0; at = w->listener->hosts[at].next)
		for (size_t n = strlen(path) + 1; n-- > 0;) {
			size_t found = path[n] && path[n] != '/' && n > 0 && path[n - 1] != '/'
					       ? CONFIG_INDEX_NONE
					       : config_index_find(
							 &w->paths, (size_t)at, span_of(path, n));

			if (found != CONFIG_INDEX_NONE)
				return &w->listener->routes[found];
		}
	return NULL;
}

static const struct reach *reach_at(const struct rewrites *w, const struct config_route *r)
{
	return &w->reaches[r - w->listener->routes];
}

bool rewrites_describe(const struct rewrites *w, int host, const struct config_route *route,
	struct protected_target *ret)
{
	const struct config_route *carrier;

	if (!is_protected(route))
		return false;
	carrier = config_route_has_backends(route) ? route : find_carrier(w, host, route->path);
	ret->route = route;
	ret->carrier = carrier;
	ret->rules = access_of_route(route);
	ret->is_moved = carrier && reach_at(w, carrier)->moved_to;
	snprintf(ret->path, sizeof(ret->path), "%s%s",
		ret->is_moved ? reach_at(w, carrier)->moved_to : "",
		route->path + (ret->is_moved ? strlen(carrier->path) : 0));
	if (strcmp(ret->path, "/") == 0)
		ret->path[0] = '\0';
	return true;
}

/* --- one pair of routes --- */

static bool is_within(const struct reach *open, const char *path)
{
	return http_path_is_under(span_str(open->start), span_str(path));
}

static bool overlaps(const struct reach *open, const char *path)
{
	return is_within(open, path) || (!open->is_whole && text_starts(path, open->start));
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

/* Tests whether the rule is for all paths of the servers, and the rewrite can produce any. A fixed
 * path below such a rule is a deliberate exception, and a plain refusal is a default response. */
static bool exposes_all(const struct reach *open, const struct protected_target *g)
{
	const struct config_route *r = g->route;

	if (r->exact || open->is_whole || !text_starts("/", open->start))
		return false;
	return config_route_has_backends(r) ||
	       (g->carrier && r->match && condition_tests_client(r->match));
}

/* Tests whether the client can choose to meet the condition, even with a fixed path. */
static bool is_steerable(const struct config_condition *c)
{
	for (size_t i = 0; i < c->n_children; i++)
		if (is_steerable(&c->children[i]))
			return true;
	return c->kind == CONDITION_METHOD || c->kind == CONDITION_QUERY ||
	       c->kind == CONDITION_HEADER || c->kind == CONDITION_COOKIE;
}

/* Tests whether the rule's author, or the operator, has published this one path on purpose. */
static bool is_published(const struct rewrites *w, const struct config_route *open,
	const struct reach *reach, const struct protected_target *g, struct span path)
{
	const struct config_listener *l = w->listener;
	bool is_in_file = open < l->routes + l->n_routes - l->n_discovered;

	if (!is_in_file && !(open->container && text_eq(open->container, g->route->container)))
		return false;
	if (g->route->match && is_steerable(g->route->match))
		return false;
	if (!span_eq(path, span_str(reach->literal)))
		return false;
	/* A prefix that becomes the protected path itself, with or without a slash, singles out no page. */
	return reach->is_fixed || (g->path[0] && path.n > strlen(g->path) + 1);
}

unsigned rewrites_judge(const struct rewrites *w, const struct config_route *open,
	const struct reach *reach, const struct protected_target *g, struct span path)
{
	struct access_set have = access_of_route(open);
	/* The reach is an estimate, so a request in the protected path counts even outside it. */
	bool is_specific =
		g->path[0] || (g->route->match && tests_reached_path(g->route->match, reach));

	if (open == g->route || (g->is_moved && open == g->carrier) ||
		!(is_specific || exposes_all(reach, g)))
		return 0;
	/* A route with access control of its own may replace that of a rule for all paths, or of a rule
	 * that its rewrite aims at. */
	if ((!is_specific || (g->path[0] && is_within(reach, g->path))) &&
		(config_route_refuses(g->route)
				? access_admits_few(have)
				: access_lacks(g->rules, have, ACCESS_SAME_ADMISSION)))
		return 0;
	return (is_published(w, open, reach, g, path) ? 0 : ACCESS_ANY_RULE) |
	       (is_specific ? ACCESS_LIMIT : 0);
}

/* --- indexes --- */

const struct route_list *route_list_find(
	const struct config_index *index, size_t scope, struct span key)
{
	size_t found = config_index_find(index, scope, key);

	return found == CONFIG_INDEX_NONE ? NULL : *(const struct route_list **)found;
}

/* Copies the key. */
static void route_list_add(
	struct config_index *index, size_t scope, const char *key, const struct config_route *route)
{
	size_t found = config_index_find(index, scope, span_str(key));
	struct route_list **first, *entry;

	if (found == CONFIG_INDEX_NONE)
		found = config_index_add(index, scope, span_str(arena_strdup(index->arena, key)),
			(uintptr_t)arena_alloc(index->arena, sizeof(struct route_list *)));
	first = (struct route_list **)found;
	if (*first && ((*first)->length == ROUTE_LIST_MAX || (*first)->route == route))
		return;
	entry = arena_alloc(index->arena, sizeof(*entry));
	*entry = (struct route_list){*first, route, *first ? (*first)->length + 1 : 1};
	*first = entry;
}

static void index_paths(struct rewrites *w, int host)
{
	const struct config_host *h = &w->listener->hosts[host];

	for (size_t i = 0; i < h->n_routes; i++) {
		const struct config_route *r = &w->listener->routes[h->routes[i]];

		if (config_route_has_backends(r))
			config_index_add(&w->paths, (size_t)host, span_str(r->path), h->routes[i]);
	}
}

static void index_moved(struct rewrites *w, int host)
{
	const struct config_host *h = &w->listener->hosts[host];
	struct protected_target g;

	for (size_t i = 0; i < h->n_routes; i++) {
		if (!rewrites_describe(w, host, &w->listener->routes[h->routes[i]], &g) ||
			!g.is_moved)
			continue;
		for (size_t k = 0; k < config_route_n_backends(g.carrier); k++)
			route_list_add(&w->moved,
				rewrites_scope(w, host,
					w->servers[config_route_backend(g.carrier, k)].group),
				g.path, g.carrier);
		if (strlen(g.path) > w->longest_moved)
			w->longest_moved = strlen(g.path);
	}
}

const struct rewrites *rewrites_new(const struct config *c, struct arena *scratch,
	const struct config_listener *l, const struct server_set *servers)
{
	struct arena *arena = c->arena;
	bool has_rule = false, has_rewrite = false;
	struct reach *reaches;
	struct rewrites *w;

	for (size_t i = 0; i < l->n_routes && !(has_rule && has_rewrite); i++) {
		has_rule |= is_protected(&l->routes[i]);
		has_rewrite |= reach_of(scratch, l, &l->routes[i], NULL).is_rewritten;
	}
	if (!has_rule || !has_rewrite)
		return NULL;
	reaches = arena_array(arena, l->n_routes, sizeof(*reaches));
	for (size_t i = 0; i < l->n_routes; i++)
		list_reaches(arena, l, &l->routes[i], &reaches[i]);
	w = arena_alloc(arena, sizeof(*w));
	*w = (struct rewrites){l, reaches, servers, c->n_backends, added_by(arena, l),
		.paths.arena = arena, .moved.arena = arena};
	for (int host = 0; host < (int)l->n_hosts; host++)
		index_paths(w, host);
	for (int host = 0; host < (int)l->n_hosts; host++)
		index_moved(w, host);
	return w;
}
