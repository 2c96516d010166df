#include "config/access/protected_routes.h"

#include "config/reader/index.h"

struct listed {
	const struct protected_source *source;
	const struct listed *next;
};

struct protected_routes {
	struct config_index patterns; /* a pattern without its "*" -> struct listed ** */
};

struct protected_routes *protected_routes_new(struct arena *a)
{
	struct protected_routes *c = arena_alloc(a, sizeof(*c));

	c->patterns.arena = a;
	return c;
}

static bool is_exact(const char *pattern)
{
	return pattern[0] && pattern[0] != '*';
}

/* A route for any host, a negative priority and a plain refusal for a wildcard all describe defaults,
 * which other routes are meant to replace. */
bool protected_routes_counts(const struct announced_route *e)
{
	struct access_set own = access_of_entry(e);

	if (e->flags & ANNOUNCED_HOST_RULES)
		return e->pattern[0] && access_has(own, ANNOUNCED_RULE_CLIENT_CERT);
	if (e->flags & ANNOUNCED_DISCOVERED)
		return e->pattern[0] && e->flags & ANNOUNCED_BACKEND;
	if (e->priority < 0 || (e->priority == 0 && !e->pattern[0]))
		return false;
	return !access_has(own, ANNOUNCED_RULE_REFUSAL) || is_exact(e->pattern) || e->path[0] ||
	       e->condition || (e->priority > 0 && e->pattern[0]);
}

static void list(
	struct protected_routes *c, const char *pattern, const struct protected_source *source)
{
	struct span key = span_str(pattern + (pattern[0] == '*'));
	size_t found = config_index_find(&c->patterns, 0, key);
	struct listed **first, *entry;

	if (found == CONFIG_INDEX_NONE)
		found = config_index_add(&c->patterns, 0, key,
			(uintptr_t)arena_alloc(c->patterns.arena, sizeof(struct listed *)));
	first = (struct listed **)found;
	if (*first && (*first)->source == source)
		return;
	entry = arena_alloc(c->patterns.arena, sizeof(*entry));
	*entry = (struct listed){source, *first};
	*first = entry;
}

void protected_routes_add(struct protected_routes *c, const struct protected_source *source)
{
	struct protected_source *copy = arena_alloc(c->patterns.arena, sizeof(*copy));
	bool protects_all = false;

	*copy = *source;
	for (const struct announced_route *e = NULL; (e = route_table_next(copy->table, e));) {
		protects_all |= e->flags & ANNOUNCED_HOST_RULES && e->rules.n > 0;
		if ((protects_all || e->rules.n > 0) && protected_routes_counts(e))
			list(c, e->pattern, copy);
	}
}

/* Returns the sources of the next pattern that matches the host, from offset *at on. */
static const struct listed *next_sources(
	const struct protected_routes *c, struct span host, size_t *at)
{
	for (size_t i = *at; c && c->patterns.used > 0 && i <= host.n; i++) {
		size_t found = i == 0 || i == host.n || host.p[i] == '.'
				       ? config_index_find(
						 &c->patterns, 0, span_of(host.p + i, host.n - i))
				       : CONFIG_INDEX_NONE;

		*at = i + 1;
		if (found != CONFIG_INDEX_NONE)
			return *(const struct listed **)found;
	}
	return NULL;
}

bool protected_routes_cover(const struct protected_routes *c, struct span host)
{
	return next_sources(c, host, &(size_t){0}) != NULL;
}

/* --- one source --- */

struct search {
	const struct protected_request *request;
	const struct protected_source *source;
	bool is_same_listener; /* has the name of the request's listener */
	struct route_candidates found;
};

/* Tests whether the file has a route with this host and path, and with these kinds of rule. */
static bool is_in_file(const struct protected_request *r, const struct announced_route *route)
{
	struct route_candidates found;
	const struct listed *l;

	for (size_t at = 0; (l = next_sources(r->file, r->query.host, &at));)
		for (; l; l = l->next) {
			route_table_find(l->source->table, &r->query, &found);
			for (size_t i = 0; i < found.n; i++)
				if (strcmp(found.all[i]->pattern, route->pattern) == 0 &&
					strcmp(found.all[i]->path, route->path) == 0 &&
					!access_lacks(route_candidate_rules(&found, i),
						access_of_entry(route), ACCESS_SAME_KINDS))
					return true;
		}
	return false;
}

/* A condition that cannot be evaluated counts as true, unless it is a rule such as "refuse *.env" for
 * many hosts. */
static bool may_apply(const struct announced_route *r)
{
	return is_exact(r->pattern) ||
	       (r->pattern[0] && r->flags & (ANNOUNCED_BACKEND | ANNOUNCED_TESTS_CLIENT));
}

static int lacks_any_admission(const struct search *s, struct access_set want)
{
	return access_admits_few(s->request->rules)
		       ? ACCESS_NOTHING
		       : access_first_lacking(s->request->rules, want, ACCESS_SAME_ADMISSION);
}

/* Listeners with different names have different audiences, so their own rules need not be equal. */
static int lacks_host_rule(const struct search *s)
{
	struct access_set want = access_decode(s->found.host_rules, span_of(NULL, 0));

	if (s->is_same_listener && !s->source->node)
		return ACCESS_NOTHING;
	if (!s->is_same_listener || s->request->is_lenient)
		return lacks_any_admission(s, want);
	return access_first_lacking(s->request->rules, want, ACCESS_SAME_RULES);
}

/* Tests whether a route also protects listeners with other names. A plain listener's refusals and
 * redirects only send clients to HTTPS. A route for any host describes its own listener, and the plain
 * ones beside it. */
static bool extends_to_others(const struct search *s, const struct announced_route *r)
{
	if (!s->source->has_tls)
		return r->flags & ANNOUNCED_BACKEND && r->pattern[0];
	return r->pattern[0] || !s->request->has_tls;
}

/* Tests whether the discovered route has a more specific host than `r`, or else a longer path. */
static bool is_more_specific(const struct config_route *own, const struct announced_route *r)
{
	const char *host = own->n_names > 0 ? own->names[0] : "";

	if (strcmp(host, r->pattern) == 0)
		return strlen(own->path) > strlen(r->path);
	return !is_exact(r->pattern) && strlen(host) >= strlen(r->pattern);
}

/* Tests whether the discovered route needs the limits of `r`. A limit forbids nothing, so a more
 * specific route, which is another application, does not. */
static bool needs_limits(const struct search *s, const struct announced_route *r)
{
	if (r->priority > 0)
		return true;
	if (s->request->route && is_more_specific(s->request->route, r))
		return false;
	return s->source->node || is_exact(r->pattern);
}

/* Containers may differ during an update, and must not then block each other. */
static int lacks_route_rule(const struct search *s, size_t i)
{
	const struct announced_route *r = s->found.all[i];
	struct access_set want = access_of_entry(r);
	int kind;

	if (!protected_routes_counts(r) || !(s->is_same_listener || extends_to_others(s, r)) ||
		(r->condition && (i > 0 || !s->found.is_routed) && !may_apply(r)))
		return ACCESS_NOTHING;
	if (r->flags & ANNOUNCED_DISCOVERED || s->source->has_kinds_only)
		return s->is_same_listener || !(r->flags & ANNOUNCED_DISCOVERED)
			       ? lacks_any_admission(s, want)
			       : ACCESS_NOTHING;
	kind = s->request->is_lenient ||
			       (!s->is_same_listener && access_has(want, ANNOUNCED_RULE_REFUSAL))
		       ? lacks_any_admission(s, want)
		       : access_first_lacking(s->request->rules, want,
				 needs_limits(s, r) ? ACCESS_SAME_SETTINGS : ACCESS_SAME_RULES);
	if (kind != ACCESS_NOTHING && s->source->node && is_in_file(s->request, r))
		kind = ACCESS_NOTHING;
	return kind != ACCESS_NOTHING ? kind : lacks_host_rule(s);
}

/* Announcements do not say which rule replaces which, so any rule of the same kind is enough. */
static int lacks_inherited_rule(const struct search *s, const struct announced_route *heir)
{
	struct access_comparison c = {.have = s->request->rules, .policy = ACCESS_SAME_NUMBER};
	struct route_candidates below;
	struct access_rule rule;

	if (!(heir->flags & ANNOUNCED_INHERITS) || heir->flags & ANNOUNCED_DISCOVERED)
		return ACCESS_NOTHING;
	route_table_find_below(s->source->table, &s->request->query, heir, &below);
	for (size_t i = 0; i < below.n; i++) {
		const struct announced_route *r = below.all[i];

		c.want = access_of_entry(r);
		if (!protected_routes_counts(r) ||
			!(s->is_same_listener || extends_to_others(s, r)))
			continue;
		for (size_t at = 0; access_next(&c.want, &at, &rule);)
			if (rule.kind < ANNOUNCED_RULE_CLIENT_CERT &&
				access_keeps(&c, &rule) != ACCESS_YES)
				return rule.kind;
	}
	return ACCESS_NOTHING;
}

/* A source's own discovered routes must not hide its configured ones, so it is searched twice. */
static bool search_source(struct search *s, bool with_discovered, struct protecting_route *ret)
{
	struct route_query query = s->request->query;

	query.skips_discovered = !with_discovered;
	route_table_find(s->source->table, &query, &s->found);
	for (size_t i = 0; i < s->found.n; i++) {
		const struct announced_route *r = s->found.all[i];

		*ret = (struct protecting_route){s->source, r, ACCESS_NOTHING};
		if (with_discovered == ((r->flags & ANNOUNCED_DISCOVERED) != 0))
			ret->kind = lacks_route_rule(s, i);
		if (ret->kind == ACCESS_NOTHING && !with_discovered)
			ret->kind = lacks_inherited_rule(s, r);
		if (ret->kind != ACCESS_NOTHING)
			return true;
	}
	if (with_discovered || !s->found.host_entry ||
		!protected_routes_counts(s->found.host_entry))
		return false;
	*ret = (struct protecting_route){s->source, s->found.host_entry, lacks_host_rule(s)};
	return ret->kind != ACCESS_NOTHING;
}

bool protected_routes_find(const struct protected_routes *c,
	const struct protected_request *request, struct protecting_route *ret)
{
	struct search s = {.request = request};
	const struct listed *l;

	for (size_t at = 0; (l = next_sources(c, request->query.host, &at));)
		for (; l; l = l->next) {
			if (request->node && text_eq(l->source->node, request->node))
				continue;
			s.source = l->source;
			s.is_same_listener = strcmp(l->source->listener, request->listener) == 0;
			if (search_source(&s, false, ret) ||
				(l->source->node && search_source(&s, true, ret)))
				return true;
		}
	return false;
}
