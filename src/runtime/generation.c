#include "config-build.h"

#include "config/middleware/settings.h"
#include "runtime/generation.h"

#include <stdio.h>
#include <stdlib.h>

bool generations_init(struct generations *all, const struct generations_limits *limits,
	void (*release)(struct config *c))
{
	*all = (struct generations){.release = release};
	list_init(&all->alive);
	if (slots_init(&all->listeners, limits->listeners) &&
		slots_init(&all->backends, limits->backends) &&
		slots_init(&all->limits, limits->limits))
		return true;
	generations_release(all);
	return false;
}

void generations_release(struct generations *all)
{
	if (all->alive.next)
		list_for_each_safe (it, &all->alive)
			generation_free(container_of(it, struct generation, in_all));
	slots_release(&all->listeners);
	slots_release(&all->backends);
	slots_release(&all->limits);
}

/* --- slots --- */

/* A generation under construction. */
struct building {
	struct generation *g;
	char *why;
	size_t why_size;
	bool failed;
};

/* Returns the slot for a name. After a failure, returns UINT32_MAX and leaves an error message that
 * calls the objects `what`. */
static uint32_t take(struct building *b, struct slots *slots, const char *name, const char *what)
{
	int slot = b->failed ? SLOTS_NO_MEMORY : slots_take(slots, name);

	if (slot == SLOTS_FULL)
		snprintf(b->why, b->why_size,
			"too many %s: the limit is %u, including removed ones still in use; "
			"restart to raise it",
			what, slots->max);
	b->failed = slot < 0;
	return b->failed ? UINT32_MAX : (uint32_t)slot;
}

/* Identifies a limit by its owner and its `by` key, so its counters survive a change of rate. The
 * key is also part of the upgrade handoff and of cluster-wide limits, so its format must not
 * change. */
static void take_limit(struct building *b, const struct config_middleware *m, const char *owner,
	const char *suffix)
{
	const char *key = arena_printf(b->g->arena, "%s\n%d\n%s%s", owner, (int)m->limit.by,
		m->limit.header ? m->limit.header : "", suffix);

	b->g->limit_slots[m->limit.table] = take(b, &b->g->all->limits, key, "request rate limits");
}

static void take_route_limit(
	struct building *b, const struct config_listener *l, const struct config_route *r)
{
	struct arena *a = b->g->arena;

	if (r->middleware && r->middleware->limit.rate.count > 0 &&
		!r->middleware->limit.rate.is_inherited)
		take_limit(b, r->middleware,
			arena_printf(a, "%s\n%s\n%s", l->name, r->n_names > 0 ? r->names[0] : "",
				r->path ? r->path : ""),
			arena_printf(a, "%s%s%s", r->exact ? "\nexact" : "",
				r->selector ? "\n" : "", r->selector ? r->selector : ""));
}

static void take_slots(struct building *b)
{
	struct generation *g = b->g;
	const struct config *c = g->config;

	/* The key includes the mode, so a listener that changes its mode gets a new slot. */
	for (size_t i = 0; i < c->n_listeners; i++) {
		const char *key = arena_printf(g->arena, "%c%s",
			c->listeners[i].mode == MODE_HTTP ? 'h' : 'p', c->listeners[i].name);

		g->listener_slots[i] = (uint16_t)take(b, &g->all->listeners, key, "listeners");
	}
	for (size_t i = 0; i < c->n_backends; i++)
		g->backend_slots[i] =
			(uint16_t)take(b, &g->all->backends, c->backends[i].name, "backends");
	/* All routes that use a named limit share its counters. */
	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		if (m->name && m->limit.rate.count > 0)
			take_limit(b, m, arena_printf(g->arena, "\n%s", m->name), "");
	for (size_t i = 0; i < c->n_listeners; i++)
		for (size_t k = 0; k < c->listeners[i].n_routes; k++)
			take_route_limit(b, &c->listeners[i], &c->listeners[i].routes[k]);
}

static void drop_slots(struct generation *g)
{
	const struct config *c = g->config;

	for (size_t i = 0; g->listener_slots && i < c->n_listeners; i++)
		if (g->listener_slots[i] != UINT16_MAX)
			slots_drop(&g->all->listeners, g->listener_slots[i]);
	for (size_t i = 0; g->backend_slots && i < c->n_backends; i++)
		if (g->backend_slots[i] != UINT16_MAX)
			slots_drop(&g->all->backends, g->backend_slots[i]);
	for (size_t i = 0; g->limit_slots && i < c->n_request_limits; i++)
		if (g->limit_slots[i] != UINT32_MAX)
			slots_drop(&g->all->limits, g->limit_slots[i]);
}

/* --- renamed backends --- */

static const struct config_backend *backend_at(const struct generation *g, int slot)
{
	return slot >= 0 && (uint32_t)slot < g->n_backends ? g->backends[slot] : NULL;
}

static bool share_a_server(const struct config_backend *a, const struct config_backend *b)
{
	for (size_t i = 0; i < a->n_servers; i++)
		for (size_t k = 0; k < b->n_servers; k++)
			if (strcmp(a->servers[i].name, b->servers[k].name) == 0)
				return true;
	return false;
}

/* Gives a backend that `g` adds the slot of one that it removes. Without a common server they may be
 * two applications, and the requests that wait for one must not reach the other. */
static void inherit_slot(
	struct generation *g, const struct generation *last, const char *added, const char *removed)
{
	struct slots *slots = &g->all->backends;
	int from = slots_find(slots, added), to = slots_find(slots, removed);
	const struct config_backend *now = backend_at(g, from), *before = backend_at(last, to);

	/* If an earlier generation has the new name too, its requests still use that slot. */
	if (!now || !before || slots->all[from].users > 1 || backend_at(g, to) ||
		!share_a_server(before, now))
		return;
	g->backend_slots[now - g->config->backends] = (uint16_t)slots_take(slots, removed);
	slots_drop(slots, (uint32_t)from);
	g->backends[to] = now;
	g->backends[from] = NULL;
}

/* The former first host is now a later one, or a later one has become the first. */
static void inherit_slots(struct generation *g, const struct generation *last)
{
	for (size_t i = 0; i < g->config->n_backends; i++) {
		const struct config_backend *b = &g->config->backends[i];

		for (size_t k = 0; k < b->n_aliases; k++)
			inherit_slot(g, last, b->name, b->aliases[k].name);
	}
	for (size_t i = 0; i < last->config->n_backends; i++) {
		const struct config_backend *b = &last->config->backends[i];

		for (size_t k = 0; k < b->n_aliases; k++)
			inherit_slot(g, last, b->aliases[k].name, b->name);
	}
}

void generation_rename_slots(const struct generation *g)
{
	struct slots *slots = &g->all->backends;

	for (size_t i = 0; i < g->config->n_backends; i++) {
		const char *name = g->config->backends[i].name;

		if (strcmp(slots_name(slots, g->backend_slots[i]), name) != 0)
			slots_swap_names(
				slots, g->backend_slots[i], (uint32_t)slots_find(slots, name));
	}
}

/* --- creation and release --- */

/* Allocates an array of slot numbers. All bits are set in the entries that have no slot yet. */
static void *new_slot_array(struct arena *arena, size_t n, size_t size)
{
	return memset(arena_array(arena, n, size), 0xff, n * size);
}

/* Runs in arena_try(), so any allocation may abandon it. */
static void build(void *arg)
{
	struct building *b = arg;
	struct generation *g = b->g;
	const struct config *c = g->config;

	g->listener_slots = new_slot_array(g->arena, c->n_listeners, sizeof(uint16_t));
	g->backend_slots = new_slot_array(g->arena, c->n_backends, sizeof(uint16_t));
	g->limit_slots = new_slot_array(g->arena, c->n_request_limits, sizeof(uint32_t));
	take_slots(b);
	if (b->failed)
		return;
	g->n_listeners = g->all->listeners.n;
	g->n_backends = g->all->backends.n;
	g->listeners = arena_array(g->arena, g->n_listeners, sizeof(struct config_listener *));
	g->backends = arena_array(g->arena, g->n_backends, sizeof(struct config_backend *));
	for (size_t i = 0; i < c->n_listeners; i++)
		g->listeners[g->listener_slots[i]] = &c->listeners[i];
	for (size_t i = 0; i < c->n_backends; i++)
		g->backends[g->backend_slots[i]] = &c->backends[i];
	if (g->all->n_alive > 1)
		inherit_slots(g, container_of(g->in_all.prev, struct generation, in_all));
	if (g->all->compile)
		g->all->compile(g);
}

struct generation *generation_new(
	struct generations *all, const struct config *config, char *why, size_t why_size)
{
	struct generation *g = calloc(1, sizeof(*g));
	struct building b = {.g = g, .why = why, .why_size = why_size};

	snprintf(why, why_size, "out of memory");
	if (!g)
		return NULL;
	g->all = all;
	g->config = config;
	g->arena = arena_try_new();
	list_add_tail(&all->alive, &g->in_all);
	all->n_alive++;
	if (!g->arena || !arena_try(g->arena, build, &b) || b.failed) {
		generation_free(g);
		return NULL;
	}
	g->number = ++all->number;
	return g;
}

void generation_free(struct generation *g)
{
	if (!g)
		return;
	drop_slots(g);
	list_del(&g->in_all);
	g->all->n_alive--;
	if (g->owned && g->all->release)
		g->all->release(g->owned);
	arena_free(g->arena);
	free(g->sockets);
	free(g);
}

void generation_add_snapshot(struct generation *g)
{
	g->snapshots++;
}

void generation_drop_snapshot(struct generation *g)
{
	g->snapshots--;
}

/* A worker increments `users` only while it holds a snapshot of the generation. Once no snapshot is
 * left, `users` can therefore only fall. */
bool generation_is_over(const struct generation *g)
{
	return g->snapshots == 0 && atomic_load_explicit(&g->users, memory_order_acquire) == 0;
}

/* --- lookup --- */

const struct generation *generations_find(const struct generations *all, uint32_t number)
{
	list_for_each (it, &all->alive) {
		const struct generation *g = container_of(it, struct generation, in_all);

		if (g->number == number)
			return g;
	}
	return NULL;
}

unsigned generations_in_use(const struct generations *all)
{
	unsigned n = 0;

	list_for_each (it, &all->alive) {
		const struct generation *g = container_of(it, struct generation, in_all);

		n += atomic_load_explicit(&g->users, memory_order_relaxed) > 0;
	}
	return n;
}

const char *generations_listener_name(const struct generations *all, uint32_t slot)
{
	const char *key = slots_name(&all->listeners, slot);

	return key ? key + 1 : "?";
}

const char *generations_backend_name(const struct generations *all, uint32_t slot)
{
	const char *name = slots_name(&all->backends, slot);

	return name ? name : "?";
}
