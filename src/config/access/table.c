#include "config/access/table.h"

#include "config/reader/index.h"
#include "hostmatch/precedence.h"
#include "http/path.h"

struct entry {
	struct announced_route route; /* first, so that a route converts to its entry */
	struct entry *next, *next_of_host, *next_of_path;
	size_t position;
};

/* The entries of one pattern. */
struct host {
	struct entry *routes;
	const struct entry *rules;
	size_t number;
	bool has_any_case;
};

struct route_table {
	struct arena *arena;
	/* Scope 0 maps a pattern without its "*" to the host. A host's number is the scope that maps
	 * a path to the first entry. */
	struct config_index index;
	struct entry *first, *last;
	size_t n_hosts;
	uint64_t path_lengths[ANNOUNCED_PATH_MAX / 64 + 1];
};

static void *lookup(const struct route_table *t, size_t scope, struct span key)
{
	size_t found = config_index_find(&t->index, scope, key);

	return found == CONFIG_INDEX_NONE ? NULL : (void *)found;
}

/* --- building --- */

struct route_table *route_table_empty(struct arena *a)
{
	struct route_table *t = arena_alloc(a, sizeof(*t));

	t->arena = t->index.arena = a;
	return t;
}

static struct span copy(struct arena *a, struct span s)
{
	return s.n > 0 ? span_of(memcpy(arena_alloc(a, s.n), s.p, s.n), s.n) : span_str("");
}

static struct host *host_of(struct route_table *t, const char *pattern)
{
	struct span key = span_str(pattern + (pattern[0] == '*'));
	struct host *h = lookup(t, 0, key);

	if (h)
		return h;
	h = arena_alloc(t->arena, sizeof(*h));
	h->number = ++t->n_hosts;
	config_index_add(&t->index, 0, key, (uintptr_t)h);
	return h;
}

static void index_route(struct route_table *t, struct host *h, struct entry *e)
{
	struct span path = span_str(e->route.path);
	struct entry *first =
		(struct entry *)config_index_add(&t->index, h->number, path, (uintptr_t)e);

	if (first != e) {
		e->next_of_path = first->next_of_path;
		first->next_of_path = e;
	}
	e->next_of_host = h->routes;
	h->routes = e;
	h->has_any_case |= e->route.flags & ANNOUNCED_ANY_CASE;
	t->path_lengths[path.n / 64] |= UINT64_C(1) << path.n % 64;
}

void route_table_add(struct route_table *t, const struct announced_route *route)
{
	const char *pattern = route->pattern;
	struct entry *e;

	if (pattern[0] == '.' || (pattern[0] == '*' && pattern[1] != '.') ||
		strlen(route->path) > ANNOUNCED_PATH_MAX)
		return;
	e = arena_alloc(t->arena, sizeof(*e));
	e->route = *route;
	e->route.pattern = arena_strdup(t->arena, pattern);
	e->route.path = route->path[0] ? arena_strdup(t->arena, route->path) : "";
	e->route.rules = copy(t->arena, route->rules);
	e->route.extra = copy(t->arena, route->extra);
	e->position = t->last ? t->last->position + 1 : 0;
	*(t->last ? &t->last->next : &t->first) = e;
	t->last = e;
	if (route->flags & ANNOUNCED_HOST_RULES)
		host_of(t, e->route.pattern)->rules = e;
	else
		index_route(t, host_of(t, e->route.pattern), e);
}

const struct route_table *route_table_new(struct arena *a, struct span encoded)
{
	struct route_table *t = encoded.n > 0 ? route_table_empty(a) : NULL;
	struct wire_reader r = wire_read(encoded);
	char path[ANNOUNCED_PATH_MAX + 1];
	struct announced_route route;

	while (t && announcement_next_route(&r, &route, path))
		route_table_add(t, &route);
	return r.failed ? NULL : t;
}

const struct announced_route *route_table_next(
	const struct route_table *t, const struct announced_route *previous)
{
	const struct entry *e = previous ? ((const struct entry *)previous)->next : t->first;

	return e ? &e->route : NULL;
}

/* --- searching --- */

const struct announced_route *route_table_same(
	const struct route_table *t, const struct announced_route *route)
{
	const struct host *h =
		t ? lookup(t, 0, span_str(route->pattern + (route->pattern[0] == '*'))) : NULL;
	const struct entry *e = h ? lookup(t, h->number, span_str(route->path)) : NULL;

	while (e && (e->route.condition != route->condition ||
			    (e->route.flags ^ route->flags) & ANNOUNCED_EXACT))
		e = e->next_of_path;
	return e ? &e->route : NULL;
}

/* `depth` grows as the pattern gets less specific. */
struct hit {
	const struct entry *entry;
	size_t depth;
};

struct search {
	const struct route_query *query;
	struct hit certain[2]; /* the best configured and the best discovered route */
	struct hit possible[ROUTE_CANDIDATES_MAX];
	size_t n_possible;
	bool is_complete;
	struct hit heir; /* if it is set, each route below it that matches counts as possible */
};

static bool is_discovered(struct hit h)
{
	return h.entry->route.flags & ANNOUNCED_DISCOVERED;
}

static struct precedence precedence_of(const struct announced_route *r)
{
	return (struct precedence){r->path,
		r->flags & ANNOUNCED_EXACT			 ? REACH_EXACT
		: r->flags & ANNOUNCED_ALL_ENDINGS && r->path[0] ? REACH_PREFIX
								 : REACH_SEGMENTS,
		r->condition != 0};
}

/* Compares two configured or two discovered routes. A private path may be longer than any other. */
static bool outranks(struct hit a, struct hit b)
{
	const struct announced_route *x = &a.entry->route, *y;
	int order;

	if (!b.entry)
		return true;
	y = &b.entry->route;
	if (x->priority != y->priority)
		return x->priority > y->priority;
	if (a.depth != b.depth)
		return a.depth < b.depth;
	if ((x->flags ^ y->flags) & ANNOUNCED_PRIVATE_PATH)
		return x->flags & ANNOUNCED_PRIVATE_PATH;
	order = precedence_compare(precedence_of(x), precedence_of(y));
	return order ? order < 0 : a.entry->position < b.entry->position;
}

static bool discovered_wins(struct hit own, struct hit found)
{
	if (own.entry->route.priority != 0)
		return own.entry->route.priority < 0;
	if (own.depth != found.depth)
		return found.depth < own.depth;
	return strlen(found.entry->route.path) > strlen(own.entry->route.path);
}

static bool has_path(const struct announced_route *r, struct span path)
{
	return http_path_matches(
		path, (struct http_path_rule){span_str(r->path), r->flags & ANNOUNCED_EXACT,
			      r->flags & ANNOUNCED_ALL_ENDINGS, r->flags & ANNOUNCED_ANY_CASE});
}

static void consider(struct search *s, struct hit h)
{
	const struct announced_route *r = &h.entry->route;
	const struct route_query *q = s->query;
	struct hit *best = &s->certain[is_discovered(h)];
	enum route_test test = r->condition ? ROUTE_TEST_UNKNOWN : ROUTE_TEST_HOLDS;

	if ((q->skips_discovered && is_discovered(h)) || !has_path(r, q->path) ||
		!outranks(h, *best))
		return;
	if (s->heir.entry && (r->rules.n == 0 || is_discovered(h) || h.depth > s->heir.depth ||
				     !outranks(s->heir, h)))
		return;
	if (r->condition && q->test)
		test = q->test(q->arg, r);
	if (s->heir.entry && test == ROUTE_TEST_HOLDS)
		test = ROUTE_TEST_UNKNOWN;
	if (test == ROUTE_TEST_HOLDS)
		*best = h;
	else if (test == ROUTE_TEST_UNKNOWN && s->n_possible < ROUTE_CANDIDATES_MAX)
		s->possible[s->n_possible++] = h;
	else if (test == ROUTE_TEST_UNKNOWN)
		s->is_complete = false;
}

/* A route's path also matches with ";parameters" in between, or in other cases. Both need a scan. */
static void search_host(
	const struct route_table *t, const struct host *h, size_t depth, struct search *s)
{
	struct span path = s->query->path;

	if (h->has_any_case || (path.n > 0 && memchr(path.p, ';', path.n))) {
		for (const struct entry *e = h->routes; e; e = e->next_of_host)
			consider(s, (struct hit){e, depth});
		return;
	}
	for (size_t n = (path.n < ANNOUNCED_PATH_MAX ? path.n : ANNOUNCED_PATH_MAX) + 1; n-- > 0;) {
		if (!(t->path_lengths[n / 64] >> n % 64 & 1))
			continue;
		for (const struct entry *e = lookup(t, h->number, span_of(path.p, n)); e;
			e = e->next_of_path)
			consider(s, (struct hit){e, depth});
	}
}

/* Of the two certain routes, the loser stays a candidate if a possible route can replace the winner,
 * because that one may lose instead. */
static void collect(const struct search *s, struct route_candidates *ret)
{
	struct hit own = s->certain[0], found = s->certain[1];
	bool has_possible[2] = {false, false},
	     only_own = own.entry && own.entry->route.priority > 0;
	bool winner = found.entry && (!own.entry || discovered_wins(own, found));

	ret->n = 0;
	ret->is_routed = own.entry || found.entry;
	ret->is_complete = s->is_complete;
	if (ret->is_routed)
		ret->all[ret->n++] = &s->certain[winner].entry->route;
	for (size_t i = 0; i < s->n_possible; i++) {
		struct hit h = s->possible[i];

		if (!outranks(h, s->certain[is_discovered(h)]) || (only_own && is_discovered(h)))
			continue;
		has_possible[is_discovered(h)] = true;
		ret->all[ret->n++] = &h.entry->route;
	}
	if (has_possible[winner] && s->certain[!winner].entry && !only_own)
		ret->all[ret->n++] = &s->certain[!winner].entry->route;
}

static void search_table(
	const struct route_table *t, struct search *s, struct route_candidates *ret)
{
	const struct route_query *q = s->query;
	const struct entry *rules = NULL;

	for (size_t i = 0; i <= q->host.n; i++) {
		const struct host *h = i == 0 || i == q->host.n || q->host.p[i] == '.'
					       ? lookup(t, 0, span_of(q->host.p + i, q->host.n - i))
					       : NULL;

		if (!h)
			continue;
		rules = rules ? rules : h->rules;
		if (h->routes)
			search_host(t, h, i, s);
	}
	ret->host_rules = rules ? rules->route.rules : span_str("");
	ret->host_entry = rules ? &rules->route : NULL;
	collect(s, ret);
}

void route_table_find(
	const struct route_table *t, const struct route_query *q, struct route_candidates *ret)
{
	search_table(t, &(struct search){.query = q, .is_complete = true}, ret);
}

void route_table_find_below(const struct route_table *t, const struct route_query *q,
	const struct announced_route *heir, struct route_candidates *ret)
{
	size_t depth = q->host.n - strlen(heir->pattern + (heir->pattern[0] == '*'));

	search_table(t,
		&(struct search){.query = q,
			.is_complete = true,
			.heir = {(const struct entry *)heir, depth}},
		ret);
}
