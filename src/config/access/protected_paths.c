#include "config/access/protected_paths.h"

#include "config/access/prepare.h"
#include "config/access/rewrites.h"
#include "config/routing/condition.h"
#include "http/paths/spellings.h"

struct listing {
	struct arena *arena;
	struct config_index seen;
	struct protected_paths *all;
	size_t host;
};

static void add_path(struct listing *to, struct span path, bool is_pattern)
{
	const struct protected_path **list;
	struct protected_path *p;
	size_t n = to->seen.used;
	struct span key;

	path = path.n > 0 && path.p[0] == '/' && path.n <= 2 * ANNOUNCED_PATH_MAX ? path
										  : span_str("/");
	config_index_add(&to->seen, 2 * to->host + is_pattern, path, 0);
	if (to->seen.used == n)
		return;
	key = http_spellings_key(path, arena_alloc(to->arena, HTTP_SPELLINGS_KEY_MAX));
	list = (const struct protected_path **)config_index_add(&to->all->index, to->host, key,
		(uintptr_t)arena_alloc(to->arena, sizeof(struct protected_path *)));
	p = arena_alloc(to->arena, sizeof(*p));
	*p = (struct protected_path){*list, path, is_pattern};
	*list = p;
	to->all->key_lengths[to->host] |= UINT64_C(1) << key.n;
}

struct span protected_path_of(const struct config_condition *c)
{
	return c->regex && !c->literal ? regex_prefix(c->regex)
				       : span_str(c->literal ? c->literal : c->value);
}

/* A path under `not` is an exception to the rule, and covers only what is written. */
static void add_condition(struct listing *to, const struct config_condition *c)
{
	if (c->kind == CONDITION_PATH)
		add_path(to, protected_path_of(c), c->regex && !c->literal);
	for (size_t i = 0; c->kind != CONDITION_NONE && i < c->n_children; i++)
		add_condition(to, &c->children[i]);
}

static void add_route(struct listing *to, const struct config_route *r)
{
	if (r->path[0] || r->exact)
		add_path(to, span_str(r->path), false);
	if (r->match)
		add_condition(to, r->match);
}

static void add_moved_path(
	struct listing *to, const struct config_listener *l, const struct config_route *r)
{
	struct protected_target g;

	if (l->access->rewrites && (access_is_restricted(r) || r->may_inherit) &&
		rewrites_describe(l->access->rewrites, (int)to->host, r, &g) && g.is_moved &&
		g.path[0])
		add_path(to, span_str(arena_strdup(to->arena, g.path)), false);
}

enum { HAS_RULES = 1, HAS_ROUTERS = 2 };

static void mark_routes(const struct config_listener *l, const struct config_host *h, uint8_t found)
{
	for (size_t i = 0; i < h->n_routes; i++) {
		struct config_route *r = (struct config_route *)(uintptr_t)&l->routes[h->routes[i]];

		r->may_get_rules = true;
		r->may_keep_routers |= found & HAS_ROUTERS && i < h->n_routes - h->n_discovered &&
				       config_route_has_backends(r) && !r->is_public &&
				       !config_route_site(r)->is_public;
	}
}

static uint8_t list_host(struct listing *to, const struct config_listener *l, int host)
{
	const struct config_host *h = &l->hosts[host];
	uint8_t found = 0;

	to->host = (size_t)host;
	for (size_t i = 0; i < h->n_routes; i++) {
		struct config_route *r = (struct config_route *)(uintptr_t)&l->routes[h->routes[i]];

		r->may_get_rules |= r->may_inherit;
		if (access_is_block(r) || r->has_unknown_rules || access_has_rule(r->rules))
			add_route(to, r);
		add_moved_path(to, l, r);
		if (i >= h->n_routes - h->n_discovered &&
			(access_has_rule(r->rules) || access_may_be_restricted(r) ||
				access_is_block(r)))
			found = HAS_ROUTERS;
	}
	return found | (to->all->key_lengths[host] ? HAS_RULES : 0);
}

const struct protected_paths *protected_paths_new(
	struct arena *arena, struct arena *scratch, const struct config_listener *l)
{
	struct protected_paths *all = arena_alloc(arena, sizeof(*all));
	uint8_t *found = arena_array(scratch, l->n_hosts, 1);
	uint8_t *marked = arena_array(scratch, l->n_hosts, 1);
	struct listing to = {arena, {.arena = scratch}, all, 0};

	all->index.arena = arena;
	all->key_lengths = arena_array(arena, l->n_hosts, sizeof(uint64_t));
	for (int host = 0; host < (int)l->n_hosts; host++)
		found[host] = list_host(&to, l, host);
	/* The requests of a host can also take the routes of the less specific ones. */
	for (int host = 0; host < (int)l->n_hosts; host++) {
		uint8_t of_chain = 0;

		for (int at = host; at >= 0; at = l->hosts[at].next)
			of_chain |= found[at];
		for (int at = host; at >= 0 && of_chain & ~marked[at]; at = l->hosts[at].next) {
			mark_routes(l, &l->hosts[at], of_chain);
			marked[at] |= of_chain;
		}
	}
	return all;
}
