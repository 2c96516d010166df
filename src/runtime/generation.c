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

struct taking {
	char *why;
	size_t why_size;
};

/* Returns the slot for a name, or -1 and an error message that calls the objects `what`. */
static int take(struct taking *t, struct slots *slots, const char *name, const char *what)
{
	int slot = slots_take(slots, name);

	if (slot == SLOTS_FULL)
		snprintf(t->why, t->why_size,
			"too many %s: the limit is %u, including removed ones still in use; "
			"restart to raise it",
			what, slots->max);
	else if (slot < 0)
		snprintf(t->why, t->why_size, "out of memory");
	return slot < 0 ? -1 : slot;
}

/* Includes the mode, so a listener that changes its mode gets a new slot. Returns NULL if out of
 * memory. */
static char *listener_key(const struct config_listener *l)
{
	char *key;

	return asprintf(&key, "%c%s", l->mode == MODE_HTTP ? 'h' : 'p', l->name) < 0 ? NULL : key;
}

/* Identifies a limit by its listener, route and `by` key, so its counters survive a change of rate. */
static char *limit_key(const struct config_listener *l, const struct config_route *r)
{
	char *key;

	return asprintf(&key, "%s\n%s\n%s\n%d\n%s%s%s%s", l->name,
		       r->n_names > 0 ? r->names[0] : "", r->path ? r->path : "",
		       (int)r->middleware->limit.by,
		       r->middleware->limit.header ? r->middleware->limit.header : "",
		       r->exact ? "\nexact" : "", r->selector ? "\n" : "",
		       r->selector ? r->selector : "") < 0
		       ? NULL
		       : key;
}

/* Frees the key. */
static int take_key(struct taking *t, struct slots *slots, char *key, const char *what)
{
	int slot = -1;

	if (key)
		slot = take(t, slots, key, what);
	else
		snprintf(t->why, t->why_size, "out of memory");
	free(key);
	return slot;
}

static bool take_listeners(struct generation *g, struct taking *t)
{
	const struct config *c = g->config;

	for (size_t i = 0; i < c->n_listeners; i++) {
		int slot = take_key(
			t, &g->all->listeners, listener_key(&c->listeners[i]), "listeners");

		if (slot < 0)
			return false;
		g->listener_slots[i] = (uint16_t)slot;
	}
	return true;
}

static bool take_backends(struct generation *g, struct taking *t)
{
	const struct config *c = g->config;

	for (size_t i = 0; i < c->n_backends; i++) {
		int slot = take(t, &g->all->backends, c->backends[i].name, "backends");

		if (slot < 0)
			return false;
		g->backend_slots[i] = (uint16_t)slot;
	}
	return true;
}

/* All routes that use a named limit share its counters. */
static char *named_limit_key(const struct config_middleware *m)
{
	char *key;

	return asprintf(&key, "\n%s\n%d\n%s", m->name, (int)m->limit.by,
		       m->limit.header ? m->limit.header : "") < 0
		       ? NULL
		       : key;
}

static bool take_limit(
	struct generation *g, const struct config_middleware *m, char *key, struct taking *t)
{
	int slot = take_key(t, &g->all->limits, key, "request rate limits");

	if (slot >= 0)
		g->limit_slots[m->limit.table] = (uint32_t)slot;
	return slot >= 0;
}

static bool take_limits_of(struct generation *g, const struct config_listener *l, struct taking *t)
{
	for (size_t i = 0; i < l->n_routes; i++) {
		const struct config_middleware *m = l->routes[i].middleware;

		if (m && m->limit.rate.count > 0 &&
			!take_limit(g, m, limit_key(l, &l->routes[i]), t))
			return false;
	}
	return true;
}

static bool take_limits(struct generation *g, struct taking *t)
{
	for (const struct config_middleware *m = g->config->middleware; m; m = m->next)
		if (m->name && m->limit.rate.count > 0 && !take_limit(g, m, named_limit_key(m), t))
			return false;
	for (size_t i = 0; i < g->config->n_listeners; i++)
		if (!take_limits_of(g, &g->config->listeners[i], t))
			return false;
	return true;
}

static void drop_slots(struct generation *g)
{
	const struct config *c = g->config;

	for (size_t i = 0; i < c->n_listeners; i++)
		if (g->listener_slots[i] != UINT16_MAX)
			slots_drop(&g->all->listeners, g->listener_slots[i]);
	for (size_t i = 0; i < c->n_backends; i++)
		if (g->backend_slots[i] != UINT16_MAX)
			slots_drop(&g->all->backends, g->backend_slots[i]);
	for (size_t i = 0; i < c->n_request_limits; i++)
		if (g->limit_slots[i] != UINT32_MAX)
			slots_drop(&g->all->limits, g->limit_slots[i]);
}

/* --- creation and release --- */

static bool make_arrays(struct generation *g)
{
	const struct config *c = g->config;

	g->listener_slots = malloc((c->n_listeners + 1) * sizeof(*g->listener_slots));
	g->backend_slots = malloc((c->n_backends + 1) * sizeof(*g->backend_slots));
	g->limit_slots = malloc((c->n_request_limits + 1) * sizeof(*g->limit_slots));
	if (!g->listener_slots || !g->backend_slots || !g->limit_slots)
		return false;
	for (size_t i = 0; i < c->n_listeners; i++)
		g->listener_slots[i] = UINT16_MAX;
	for (size_t i = 0; i < c->n_backends; i++)
		g->backend_slots[i] = UINT16_MAX;
	for (size_t i = 0; i < c->n_request_limits; i++)
		g->limit_slots[i] = UINT32_MAX;
	return true;
}

static bool index_by_slot(struct generation *g)
{
	const struct config *c = g->config;

	g->n_listeners = g->all->listeners.n;
	g->n_backends = g->all->backends.n;
	g->listeners = calloc(g->n_listeners + 1, sizeof(struct config_listener *));
	g->backends = calloc(g->n_backends + 1, sizeof(struct config_backend *));
	if (!g->listeners || !g->backends)
		return false;
	for (size_t i = 0; i < c->n_listeners; i++)
		g->listeners[g->listener_slots[i]] = &c->listeners[i];
	for (size_t i = 0; i < c->n_backends; i++)
		g->backends[g->backend_slots[i]] = &c->backends[i];
	return true;
}

static void call_compile(void *arg)
{
	struct generation *g = arg;

	g->all->compile(g);
}

static bool compile(struct generation *g)
{
	if (!g->all->compile)
		return true;
	g->arena = arena_try_new();
	return g->arena && arena_try(g->arena, call_compile, g);
}

static void free_arrays(struct generation *g)
{
	arena_free(g->arena);
	free(g->listener_slots);
	free(g->backend_slots);
	free(g->limit_slots);
	free(g->sockets);
	free(g->listeners);
	free(g->backends);
	free(g);
}

struct generation *generation_new(
	struct generations *all, const struct config *config, char *why, size_t why_size)
{
	struct generation *g = calloc(1, sizeof(*g));
	struct taking t = {why, why_size};

	snprintf(why, why_size, "out of memory");
	if (!g)
		return NULL;
	g->all = all;
	g->config = config;
	if (!make_arrays(g)) {
		free_arrays(g);
		return NULL;
	}
	list_add_tail(&all->alive, &g->in_all);
	all->n_alive++;
	if (!take_listeners(g, &t) || !take_backends(g, &t) || !take_limits(g, &t) ||
		!index_by_slot(g) || !compile(g)) {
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
	free_arrays(g);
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
