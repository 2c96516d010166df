#include "control/routing/discovery/table.h"

#include "control/routing/discovery/containers.h"
#include "control/routing/discovery/removed.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
	SURVIVED_MS = 15000, /* by default, Docker kills a container 10 s after its stop signal */
	LOOP_EXITS = 3,	     /* with less than LOOP_GAP_MS between them, they are a crash loop */
	LOOP_GAP_MS = 5000,
	RESUMED_MS = 5000,
	DEPLOY_MS = 120000,
};

struct released_address {
	struct released_address *next;
	char *id, *network; /* a NULL network means an exit */
	bool has_restarted;
};

/* --- addresses --- */

static bool is_released(const struct containers_server *s, const char *id, const char *network)
{
	if (!id)
		return s->target->network != NULL;
	if (network)
		return text_eq(s->target->network_owner, id) &&
		       text_eq(s->target->network, network);
	return text_eq(s->container->id, id) || text_eq(s->target->network_owner, id);
}

static bool disable(struct container_table *t, const char *id, const char *network)
{
	struct container *c = id && !network ? containers_find(t->known, id) : NULL;
	bool has_changed = false;

	if (c && c->state == CONTAINER_SERVING)
		c->state = CONTAINER_STOPPING;
	for (size_t i = 0; t->known && i < t->known->n_servers; i++) {
		struct containers_server *s = &t->known->servers[i];

		if (!s->disabled && is_released(s, id, network))
			has_changed = t->has_disabled = s->disabled = true;
	}
	return has_changed;
}

bool container_table_release_all(struct container_table *t)
{
	return disable(t, NULL, NULL);
}

static bool release_address(struct container_table *t, const char *id, const char *network)
{
	struct released_address *r = malloc(sizeof(*r));

	if (r) {
		*r = (struct released_address){
			t->releases, strdup(id), network ? strdup(network) : NULL, false};
		t->releases = r;
	}
	return disable(t, id, network);
}

static void forget_releases(struct container_table *t, bool all)
{
	for (struct released_address **at = &t->releases, *r; (r = *at) != NULL;) {
		if (!all && !r->has_restarted) {
			at = &r->next;
			continue;
		}
		*at = r->next;
		free(r->id);
		free(r->network);
		free(r);
	}
}

/* Disables those of its servers whose requests can wait. Returns whether it has any. */
static bool begin_stop(struct containers *known, struct container *c, struct mono until)
{
	bool has_any = false;

	for (size_t i = 0; i < known->n_servers; i++)
		if (known->servers[i].can_wait && known->servers[i].container == c)
			has_any = known->servers[i].disabled = true;
	if (has_any) {
		c->state = CONTAINER_STOPPING;
		c->until = until;
		c->exit = CONTAINER_EXIT_ASKED;
	}
	return has_any;
}

/* --- events --- */

/* A deployment stops the old replica as soon as the new one runs or is healthy. */
static void expect_replacement(struct container_table *t)
{
	if (t->urgency == TABLE_AFTER_START)
		t->urgency = TABLE_AT_ONCE;
}

/* Tests whether requests may be waiting for the container. `c` is NULL if it is not listed yet. */
static bool is_awaited(const struct containers *known, const struct container *c, struct mono now)
{
	bool has_waiting = false;

	for (size_t i = 0; known && i < known->n_waits; i++) {
		const struct containers_wait *w = &known->waits[i];

		if (w->exits < LOOP_EXITS || mono_reached(now, w->exits_end))
			has_waiting = has_waiting || !containers_has_server(known, w->backend);
		else if (c && containers_list_has(c->backends, w->backend))
			return false;
	}
	return has_waiting;
}

static void on_start(
	struct container_table *t, struct container *c, const char *id, struct mono now)
{
	t->urgency =
		is_awaited(t->known, c, now) ? TABLE_AT_ONCE : MAX(t->urgency, TABLE_AFTER_START);
	for (struct released_address *r = t->releases; r; r = r->next)
		r->has_restarted |= text_eq(r->id, id);
	if (c) {
		c->exit = CONTAINER_EXIT_NONE;
		c->until = (struct mono){0};
	}
}

static void on_healthy(struct container_table *t, const struct container *c, struct mono now)
{
	if (c && !container_is_ready(c)) {
		t->urgency = MAX(t->urgency, TABLE_AFTER_START);
		for (size_t i = 0; i < t->known->n_servers; i++)
			if (containers_list_has(c->backends, t->known->servers[i].backend->name))
				t->urgency = TABLE_AT_ONCE;
	} else if (t->urgency == TABLE_AFTER_START || t->expects_server) {
		t->urgency = TABLE_AT_ONCE; /* the last list may predate its start */
	}
	if (!(c && container_is_ready(c)) && is_awaited(t->known, c, now))
		t->urgency = TABLE_AT_ONCE;
}

/* An operator's request comes before the exit in Docker, and may come after it in Podman. */
static void on_end(struct container_table *t, struct container *c, const struct docker_event *e,
	struct mono now)
{
	for (size_t i = 0; i < t->known->n_waits; i++) {
		struct containers_wait *w = &t->known->waits[i];

		if (!containers_list_has(c->backends, w->backend))
			continue;
		if (e->is_deliberate) {
			w->exits = 0;
		} else if (e->kind == DOCKER_EXIT) {
			w->exits = mono_reached(now, w->exits_end) ? 1 : w->exits + 1;
			w->exits_end = mono_add_ms(now, LOOP_GAP_MS);
		}
	}
	if (e->is_deliberate)
		c->exit = CONTAINER_EXIT_ASKED;
	else if (e->has_failed && c->exit == CONTAINER_EXIT_NONE)
		c->exit = CONTAINER_EXIT_CRASH;
	if (c->exit == CONTAINER_EXIT_CRASH)
		c->deploy_end = (struct mono){0};
	if ((e->is_deliberate || e->has_failed) && container_is_ready(c))
		expect_replacement(t);
}

bool container_table_take_event(
	struct container_table *t, const struct docker_event *e, struct mono now)
{
	struct container *c = containers_find(t->known, e->id);
	bool has_disabled = false;

	if (c && (e->kind == DOCKER_START || e->kind == DOCKER_HEALTHY))
		c->was_paused = false;
	if (c && e->kind == DOCKER_PAUSE && container_is_ready(c))
		c->was_paused = true;
	else if (e->kind == DOCKER_START)
		on_start(t, c, e->id, now);
	else if (e->kind == DOCKER_HEALTHY)
		on_healthy(t, c, now);
	else if (e->kind == DOCKER_UNPAUSE)
		t->urgency = TABLE_AT_ONCE;
	else if (c)
		on_end(t, c, e, now);
	if (e->kind == DOCKER_EXIT || e->kind == DOCKER_DISCONNECT)
		has_disabled = release_address(t, e->id, e->network);
	else if (c && docker_is_stop_signal(e->signal, c->stop_signal))
		has_disabled = begin_stop(t->known, c, /* a survivor's requests still wait */
			mono_add_ms(now, MIN(c->restart_wait_ms / 2, SURVIVED_MS)));
	t->has_disabled |= has_disabled;
	if (has_disabled)
		expect_replacement(t);
	return has_disabled;
}

/* --- lists --- */

/* Docker reports a release a moment before its list shows it. */
void container_table_expect_list(struct container_table *t)
{
	forget_releases(t, t->urgency != TABLE_AT_ONCE);
	t->expects_server = t->urgency != TABLE_BATCHED;
	t->urgency = TABLE_BATCHED;
}

static const struct config_backend *find_backend(const struct config *config, const char *name)
{
	for (size_t i = 0; i < config->n_backends; i++)
		if (text_eq(config->backends[i].name, name))
			return &config->backends[i];
	return NULL;
}

static bool is_forgotten(const struct container *c)
{
	return c->state == CONTAINER_REMOVED && c->is_outdated;
}

/* A copy that aegislb.nodes leaves out serves nobody, so its end is no outage. Podman's "rm --force"
 * has the same events as a crash. */
static bool can_cause_outage(const struct container *c, const struct config *config)
{
	if (container_is_ready(c) || c->state == CONTAINER_ONE_OFF ||
		(c->nodes.n > 0 && !containers_list_has(c->nodes, config->node)))
		return false;
	return c->state != CONTAINER_REMOVED ||
	       (c->exit == CONTAINER_EXIT_CRASH && !c->lacks_auto_remove);
}

/* An outdated row does not repeat the report of another, or a crash loop would fill the table. */
static void find_empty_backends(
	struct container *c, struct containers *next, const struct config *config)
{
	for (size_t i = 0; can_cause_outage(c, config) && i < c->backends.n; i++) {
		const char *name = c->backends.items[i];
		const struct config_backend *b = find_backend(config, name);
		bool has_served = b && !config_backend_is_only_awaited(b);
		bool is_repeat = is_forgotten(c) && json_object_get(next->empty_backends, name);

		if ((has_served || c->exit == CONTAINER_EXIT_CRASH) && !is_repeat &&
			!containers_has_server(next, name))
			c->was_last =
				json_object_set_new(next->empty_backends, name, json_null()) == 0;
	}
}

static struct mono deploy_end_of(
	const struct container *c, const struct container *old, struct mono now)
{
	if (c->exit == CONTAINER_EXIT_CRASH || c->state == CONTAINER_RESTARTING)
		return (struct mono){0};
	if (container_is_ready(c))
		return MONO_NEVER;
	if (!old || (old->state == CONTAINER_STOPPED && c->state == CONTAINER_STARTING))
		return mono_add_ms(now, DEPLOY_MS);
	return mono_min(old->deploy_end, mono_add_ms(now, DEPLOY_MS));
}

static void update_row(struct container *c, const struct container *old, struct containers *next,
	const struct config *config, struct mono now)
{
	if (old) {
		c->exit = old->exit;
		c->lacks_auto_remove |= old->lacks_auto_remove;
		c->was_paused =
			old->was_paused && (container_is_ready(c) || c->state == CONTAINER_PAUSED);
	}
	c->deploy_end = deploy_end_of(c, old, now);
	find_empty_backends(c, next, config);
	if (c->state == CONTAINER_STOPPED)
		c->exit = CONTAINER_EXIT_NONE; /* from now on, its removal is deliberate */
	else if (container_is_idle(c) && !c->was_last)
		c->exit = CONTAINER_EXIT_ASKED;
	if (is_forgotten(c) && !c->was_last)
		json_object_del(next->saved, c->id);
}

/* Before the first list, `config` tells which services the previous process served or awaited. */
static void update_waits(const struct containers *before, struct containers *next,
	const struct config *config, struct mono now)
{
	size_t n = 0;

	for (struct containers_wait *w = next->waits; w < next->waits + next->n_waits; w++) {
		const struct containers_wait *old = containers_find_wait(before, w->backend);
		const struct config_backend *b = before ? NULL : find_backend(config, w->backend);

		if (old) {
			w->exits = old->exits;
			w->exits_end = old->exits_end;
		}
		if (!w->is_active)
			w->end = old && !old->is_active ? old->end
							: mono_add_ms(now, removed_keep_ms(w->ms));
		if (w->is_active ||
			((old || (b && b->restart_wait_ms > 0)) && !mono_reached(now, w->end)))
			next->waits[n++] = *w;
	}
	next->n_waits = n;
}

bool container_table_take_list(struct container_table *t, struct containers *next,
	const struct config *config, struct mono now)
{
	bool has_waits = next->n_waits > 0, has_changed;

	for (struct container *c = next->all; c < next->all + next->n; c++)
		update_row(c, containers_find(t->known, c->id), next, config, now);
	update_waits(t->known, next, config, now);
	for (size_t i = 0; t->known && i < t->known->n; i++) {
		const struct container *old = &t->known->all[i];
		struct container *c = containers_find(next, old->id);

		if (c && old->state == CONTAINER_STOPPING && !mono_reached(now, old->until))
			begin_stop(next, c, old->until);
	}
	t->has_disabled = (has_waits || json_object_size(next->empty_backends) > 0) &&
			  !containers_write(next);
	has_changed = t->known && !text_eq(t->known->text, next->text);
	if (!t->known && has_waits)
		expect_replacement(t);
	t->expects_server = false;
	json_decref(t->saved);
	t->saved = json_incref(next->saved);
	containers_free(t->known);
	t->known = next;
	t->listed_at = now;
	for (const struct released_address *r = t->releases; r; r = r->next)
		disable(t, r->id, r->network);
	return has_changed;
}

struct mono container_table_deadline(const struct container_table *t)
{
	struct mono first = MONO_NEVER;

	for (size_t i = 0; t->known && i < t->known->n; i++) {
		const struct container *c = &t->known->all[i];

		if (c->until.us && !c->is_outdated)
			first = mono_min(first, c->until);
		if (c->is_resumed)
			first = mono_min(first, mono_add_ms(t->listed_at, RESUMED_MS));
	}
	for (size_t i = 0; t->known && i < t->known->n_waits; i++)
		if (!t->known->waits[i].is_active)
			first = mono_min(first, t->known->waits[i].end);
	return first;
}

json_t *container_table_paused(const struct container_table *t)
{
	json_t *ids = json_object();

	for (size_t i = 0; t->known && i < t->known->n; i++)
		if (t->known->all[i].was_paused)
			json_object_set_new(ids, t->known->all[i].id, json_true());
	return ids;
}

void container_table_forget_crashes(struct container_table *t)
{
	for (size_t i = 0; t->known && i < t->known->n; i++)
		t->known->all[i].exit = CONTAINER_EXIT_NONE;
}

void container_table_release(struct container_table *t)
{
	forget_releases(t, true);
	containers_free(t->known);
	json_decref(t->saved);
}
