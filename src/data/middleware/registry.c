#include "data/middleware/registry.h"

#include "data/http/chain.h"

#include <stdlib.h>

/* One row per type, in the order in which the keys of one group apply. The first three also reach the
 * responses of the others, and a CORS preflight request carries no credentials. */
#define MIDDLEWARE_TYPES(ROW)                                                                      \
	ROW(response_headers_middleware)                                                           \
	ROW(cors_middleware)                                                                       \
	ROW(error_pages_middleware)                                                                \
	ROW(access_middleware)                                                                     \
	ROW(auto_ban_middleware)                                                                   \
	ROW(rate_limit_middleware)                                                                 \
	ROW(in_flight_middleware)                                                                  \
	ROW(redirect_regex_middleware)                                                             \
	ROW(challenge_middleware)                                                                  \
	ROW(body_limit_middleware)                                                                 \
	ROW(basic_auth_middleware)                                                                 \
	ROW(forward_auth_middleware)                                                               \
	ROW(rewrite_middleware)                                                                    \
	ROW(compress_middleware)                                                                   \
	ROW(request_headers_middleware)

#define DECLARE(type) extern const struct middleware_type type;
#define ADDRESS(type) &(type),

MIDDLEWARE_TYPES(DECLARE)

static const struct middleware_type *const types[] = {MIDDLEWARE_TYPES(ADDRESS)};

enum { N_TYPES = sizeof(types) / sizeof(const struct middleware_type *) };

/* --- chains --- */

/* The groups of one route, and the chain made of them so far. */
struct compilation {
	struct arena *arena;
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n;
	struct http_chain chain;
};

/* Appends the instances of a group, with types from `first` to before `end`, that wait for the
 * authentication of group `awaited`. c->n selects those that do not wait. */
static void append(struct compilation *c, size_t group, size_t first, size_t end, size_t awaited)
{
	const struct config_middleware *m = c->groups[group];

	for (size_t i = first; i < end; i++) {
		const struct http_chain_step step = {
			.type = types[i], .settings = types[i]->settings_of(m), .shared_index = i};
		size_t waits_for = c->n;

		if (types[i] == &rate_limit_middleware)
			waits_for = config_limit_waits_for(&m->limit, c->groups, group, c->n);
		if (types[i] == &in_flight_middleware)
			waits_for = config_limit_waits_for(&m->in_flight, c->groups, group, c->n);
		if (step.settings && waits_for == awaited)
			http_chain_append(c->arena, &c->chain, step);
	}
}

static struct http_chain compile_route(
	struct arena *arena, const struct config_listener *l, const struct config_route *route)
{
	struct compilation c = {.arena = arena};
	size_t after_auth = 1;

	while (types[after_auth - 1] != &forward_auth_middleware)
		after_auth++;
	c.n = config_middleware_chain(l, route, c.groups);
	for (size_t k = 0; k < c.n; k++) {
		append(&c, k, 0, after_auth, c.n);
		for (size_t earlier = 0; earlier <= k; earlier++)
			append(&c, earlier, 0, after_auth, k);
		append(&c, k, after_auth, N_TYPES, c.n);
	}
	return c.chain;
}

/* Element -1 of the result is the listener's own chain, which routes without middleware share. */
static struct http_chain *compile_listener(struct arena *arena, const struct config_listener *l)
{
	struct http_chain *chains = arena_array(arena, l->n_routes + 1, sizeof(*chains));

	chains[0] = compile_route(arena, l, NULL);
	for (size_t i = 0; i < l->n_routes; i++)
		chains[i + 1] = l->routes[i].middleware ? compile_route(arena, l, &l->routes[i])
							: chains[0];
	return chains + 1;
}

void middleware_compile(struct generation *g)
{
	g->chains = arena_array(g->arena, g->n_listeners, sizeof(struct http_chain *));
	for (uint32_t slot = 0; slot < g->n_listeners; slot++) {
		const struct config_listener *l = g->listeners[slot];

		if (l && l->mode == MODE_HTTP)
			g->chains[slot] = compile_listener(g->arena, l);
	}
}

/* --- per-worker state --- */

struct middleware_set {
	void *shared[N_TYPES];
	size_t flushed[N_TYPES], n_flushed; /* the types that have worker_flush */
};

struct middleware_set *middleware_set_new(const struct middleware_deps *deps)
{
	struct middleware_set *set = calloc(1, sizeof(*set));

	for (size_t i = 0; set && i < N_TYPES; i++) {
		if (!types[i]->worker_new)
			continue;
		set->shared[i] = types[i]->worker_new(deps);
		if (!set->shared[i]) {
			middleware_set_free(set);
			return NULL;
		}
		if (types[i]->worker_flush)
			set->flushed[set->n_flushed++] = i;
	}
	return set;
}

void middleware_set_free(struct middleware_set *set)
{
	for (size_t i = 0; set && i < N_TYPES; i++)
		if (set->shared[i] && types[i]->worker_free)
			types[i]->worker_free(set->shared[i]);
	free(set);
}

void *const *middleware_set_shared(const struct middleware_set *set)
{
	return set->shared;
}

void middleware_set_flush(struct middleware_set *set)
{
	for (size_t i = 0; i < set->n_flushed; i++)
		types[set->flushed[i]]->worker_flush(set->shared[set->flushed[i]]);
}

void middleware_set_deliver(struct middleware_set *set, const struct worker_command *command)
{
	for (size_t i = 0; i < N_TYPES; i++)
		if (types[i]->worker_command)
			types[i]->worker_command(set->shared[i], command);
}
