#include "control/monitoring/stats/sampler.h"

#include "base/fnv.h"
#include "base/sparse.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/history.h"
#include "control/monitoring/stats/recent.h"

#include <stdlib.h>
#include <string.h>

/* The listener or backend whose counts a slot holds. */
struct slot_owner {
	uint64_t name;	     /* a hash */
	uint32_t generation; /* the last one that had it; 0: the slot is new */
};

/* owner: control */
struct sampler {
	struct sampler_deps deps;
	struct mono last_tick;
	uint64_t last_busy_us;
	struct sampler_process process;
	struct sampler_listener *listeners;
	struct sampler_backend *backends;
	struct sampler_server *servers; /* by server id */
	struct counters_server *left;	/* per backend: totals of removed servers */
	struct counters *cleared;	/* the sums as they stood at `clear counters all` */
	struct recent *recent;
	struct history *history;
	struct slot_owner *listener_owners, *backend_owners;
	uint64_t *deleted_names; /* by server id: hash_server() of its last owner, or 0 */
	uint32_t generation;	 /* at the last sampler_configure() */
	/* The totals and baselines of the listeners whose slots were reused. */
	struct counters_listener former, former_cleared;
};

struct sampler *sampler_new(const struct sampler_deps *deps)
{
	const struct counters *shape = deps->workers->handles[0].counters;
	struct sampler *s = calloc(1, sizeof(*s));

	if (!s)
		return NULL;
	s->deps = *deps;
	s->last_tick = mono_now();
	s->process.idle_pct = 100;
	s->listeners = sparse_new(shape->n_listeners + 1, sizeof(*s->listeners));
	s->backends = sparse_new(shape->n_backends + 1, sizeof(*s->backends));
	s->servers = sparse_new(shape->max_servers + 1, sizeof(*s->servers));
	s->left = sparse_new(shape->n_backends + 1, sizeof(*s->left));
	s->cleared = counters_new(shape->n_listeners, shape->n_backends, shape->max_servers);
	s->listener_owners = sparse_new(shape->n_listeners + 1, sizeof(*s->listener_owners));
	s->backend_owners = sparse_new(shape->n_backends + 1, sizeof(*s->backend_owners));
	s->deleted_names = sparse_new(shape->max_servers + 1, sizeof(*s->deleted_names));
	s->recent = recent_new(&s->deps);
	s->history = history_new(&s->deps);
	if (!s->recent || !s->history || !s->listeners || !s->backends || !s->servers || !s->left ||
		!s->cleared || !s->listener_owners || !s->backend_owners || !s->deleted_names) {
		sampler_free(s);
		return NULL;
	}
	sampler_configure(s);
	return s;
}

void sampler_free(struct sampler *s)
{
	if (!s)
		return;
	free(s->listeners);
	free(s->backends);
	free(s->servers);
	free(s->left);
	free(s->listener_owners);
	free(s->backend_owners);
	free(s->deleted_names);
	counters_free(s->cleared);
	recent_free(s->recent);
	free(s->history);
	free(s);
}

/* --- once a second --- */

static void sample_rate(struct sampler_rate *r, uint64_t counter, uint64_t elapsed_us)
{
	uint64_t delta = counter - r->last;

	r->last = counter;
	r->now = (delta * 1000000 + elapsed_us / 2) / elapsed_us;
	if (r->now > r->max)
		r->max = r->now;
}

/* Older connections fade once the window is full: their share is scaled down to make room for
 * the new ones. */
static void sample_average(struct sampler_average *a, uint64_t sum, uint64_t count)
{
	a->sum += sum - a->last_sum;
	a->count += count - a->last_count;
	a->last_sum = sum;
	a->last_count = count;
	if (a->count > SAMPLER_WINDOW) {
		a->sum = (uint64_t)((unsigned __int128)a->sum * SAMPLER_WINDOW / a->count);
		a->count = SAMPLER_WINDOW;
	}
}

static void sample_max(uint32_t *max, uint64_t now)
{
	if (now > *max)
		*max = (uint32_t)now;
}

/* Clamps at zero, because workers update the two counters between the reads. */
static uint64_t gauge(uint64_t up, uint64_t down)
{
	return up > down ? up - down : 0;
}

static void sample_listener(struct sampler *s, unsigned i, uint64_t elapsed_us)
{
	const struct sampler_deps *deps = &s->deps;
	struct sampler_listener *l = &s->listeners[deps->process->generation->listener_slots[i]];
	uint64_t closed =
		workers_sum_listener(deps->workers, i, offsetof(struct counters_listener, closed));
	uint64_t opened =
		workers_sum_listener(deps->workers, i, offsetof(struct counters_listener, opened));

	sample_rate(&l->sessions, opened, elapsed_us);
	sample_rate(&l->connections,
		workers_sum_listener(
			deps->workers, i, offsetof(struct counters_listener, accepted)),
		elapsed_us);
	sample_rate(&l->requests,
		workers_sum_listener(
			deps->workers, i, offsetof(struct counters_listener, requests)),
		elapsed_us);
	sample_max(&l->current_max, gauge(opened, closed));
}

static void sample_histogram(
	struct sampler *s, struct sampler_average *a, unsigned backend, size_t offset)
{
	const struct sampler_deps *deps = &s->deps;

	sample_average(a,
		workers_sum_backend(deps->workers, backend,
			offset + offsetof(struct counters_histogram, sum_us)),
		workers_sum_backend(deps->workers, backend,
			offset + offsetof(struct counters_histogram, count)));
}

static void sample_backend(struct sampler *s, unsigned i, uint64_t elapsed_us)
{
	const struct sampler_deps *deps = &s->deps;
	struct sampler_backend *b = &s->backends[deps->process->generation->backend_slots[i]];
	uint64_t closed =
		workers_sum_backend(deps->workers, i, offsetof(struct counters_backend, closed));
	uint64_t opened =
		workers_sum_backend(deps->workers, i, offsetof(struct counters_backend, opened));
	uint64_t queue_down = workers_sum_backend(
		deps->workers, i, offsetof(struct counters_backend, queued_now_down));
	uint64_t queue_up = workers_sum_backend(
		deps->workers, i, offsetof(struct counters_backend, queued_now_up));

	sample_rate(&b->sessions, opened, elapsed_us);
	sample_max(&b->current_max, gauge(opened, closed));
	sample_max(&b->queue_max, gauge(queue_up, queue_down));
	sample_average(&b->queue,
		workers_sum_backend(
			deps->workers, i, offsetof(struct counters_backend, queue.sum_us)),
		workers_sum_backend(
			deps->workers, i, offsetof(struct counters_backend, total.count)));
	sample_histogram(s, &b->connect, i, offsetof(struct counters_backend, connect));
	sample_histogram(s, &b->first_byte, i, offsetof(struct counters_backend, first_byte));
	sample_histogram(s, &b->total, i, offsetof(struct counters_backend, total));
}

static void sample_server(struct sampler *s, uint32_t id, uint64_t elapsed_us)
{
	struct sampler_server *v = &s->servers[id];
	const struct sampler_deps *deps = &s->deps;
	uint64_t timed =
		workers_sum_server(deps->workers, id, offsetof(struct counters_server, timed));

	sample_rate(&v->sessions,
		workers_sum_server(deps->workers, id, offsetof(struct counters_server, opened)),
		elapsed_us);
	sample_max(&v->current_max,
		atomic_load_explicit(&deps->load->active[id], memory_order_relaxed));
	sample_average(&v->connect,
		workers_sum_server(
			deps->workers, id, offsetof(struct counters_server, connect_us_sum)),
		timed);
	sample_average(&v->first_byte,
		workers_sum_server(
			deps->workers, id, offsetof(struct counters_server, first_byte_us_sum)),
		timed);
	sample_average(&v->total,
		workers_sum_server(
			deps->workers, id, offsetof(struct counters_server, total_us_sum)),
		timed);
}

/* Includes removed listeners, so that the counter never decreases. */
static uint64_t sum_listeners(const struct sampler *s, size_t offset)
{
	const struct sampler_deps *deps = &s->deps;
	uint64_t sum = counter_at(&s->former, offset);

	for (uint32_t slot = 0; slot < deps->process->generation->n_listeners; slot++)
		sum += workers_sum_listener_slot(deps->workers, slot, offset);
	return sum;
}

static void sample_process(struct sampler *s, uint64_t elapsed_us)
{
	const struct sampler_deps *deps = &s->deps;
	struct sampler_process *p = &s->process;
	uint64_t accepted, opened, secured, bytes_out, capacity = elapsed_us * deps->workers->count;
	uint64_t busy = workers_sum(deps->workers, offsetof(struct counters, busy_us)),
		 used = busy - s->last_busy_us;

	accepted = sum_listeners(s, offsetof(struct counters_listener, accepted));
	opened = sum_listeners(s, offsetof(struct counters_listener, opened));
	secured = sum_listeners(s, offsetof(struct counters_listener, secured));
	bytes_out = sum_listeners(s, offsetof(struct counters_listener, bytes_out));
	sample_rate(&p->connections, accepted, elapsed_us);
	sample_rate(&p->sessions, opened, elapsed_us);
	sample_rate(&p->secured, secured, elapsed_us);
	sample_rate(&p->bytes_out, bytes_out, elapsed_us);
	s->last_busy_us = busy;
	p->idle_pct = used < capacity ? (unsigned)(100 - used * 100 / capacity) : 0;
	for (size_t w = 0; w < deps->workers->count; w++) {
		uint64_t delay =
			counter_get(&deps->workers->handles[w].counters->loop_delay_max_us);

		if (delay > p->loop_delay_max_us)
			p->loop_delay_max_us = delay;
	}
}

void sampler_tick(struct sampler *s, struct mono now)
{
	const struct sampler_deps *deps = &s->deps;
	uint64_t elapsed_us = mono_diff_us(s->last_tick, now);

	if (elapsed_us == 0)
		return;
	s->last_tick = now;
	recent_tick(s->recent, now);
	history_tick(s->history, now);
	sample_process(s, elapsed_us);
	for (unsigned i = 0; i < deps->process->config->n_listeners; i++)
		sample_listener(s, i, elapsed_us);
	for (unsigned i = 0; i < servers_backends(deps->servers); i++) {
		const struct backend *b = servers_backend(deps->servers, i);

		sample_backend(s, i, elapsed_us);
		for (size_t k = 0; k < b->n_servers; k++)
			sample_server(s, b->servers[k]->id, elapsed_us);
	}
}

/* --- reading --- */

const struct sampler_process *sampler_process(const struct sampler *s)
{
	return &s->process;
}

const struct sampler_listener *sampler_listener(const struct sampler *s, unsigned listener)
{
	return &s->listeners[s->deps.process->generation->listener_slots[listener]];
}

const struct sampler_backend *sampler_backend(const struct sampler *s, unsigned backend)
{
	return &s->backends[s->deps.process->generation->backend_slots[backend]];
}

const struct sampler_server *sampler_server(const struct sampler *s, uint32_t id)
{
	return &s->servers[id];
}

const struct recent *sampler_recent(const struct sampler *s)
{
	return s->recent;
}

struct history *sampler_history(struct sampler *s)
{
	return s->history;
}

uint64_t sampler_average_us(const struct sampler_average *a)
{
	return a->count ? a->sum / a->count : 0;
}

static uint64_t since_clear(uint64_t sum, const void *cleared, size_t offset)
{
	return sum - counter_at(cleared, offset);
}

uint64_t sampler_count(const struct sampler *s, size_t offset)
{
	return since_clear(workers_sum(s->deps.workers, offset), s->cleared, offset);
}

uint64_t sampler_count_listeners(const struct sampler *s, size_t offset)
{
	uint64_t sum = since_clear(sum_listeners(s, offset), &s->former_cleared, offset);

	for (uint32_t slot = 0; slot < s->deps.process->generation->n_listeners; slot++)
		sum = since_clear(sum, &s->cleared->listeners[slot], offset);
	return sum;
}

uint64_t sampler_count_listener(const struct sampler *s, unsigned listener, size_t offset)
{
	return since_clear(workers_sum_listener(s->deps.workers, listener, offset),
		&s->cleared->listeners[s->deps.process->generation->listener_slots[listener]],
		offset);
}

uint64_t sampler_count_backend(const struct sampler *s, unsigned backend, size_t offset)
{
	return since_clear(workers_sum_backend(s->deps.workers, backend, offset),
		&s->cleared->backends[s->deps.process->generation->backend_slots[backend]], offset);
}

uint64_t sampler_count_server(const struct sampler *s, uint32_t id, size_t offset)
{
	return since_clear(
		workers_sum_server(s->deps.workers, id, offset), &s->cleared->servers[id], offset);
}

struct counters *sampler_cleared(struct sampler *s)
{
	return s->cleared;
}

struct counters_server *sampler_deleted(struct sampler *s, unsigned backend)
{
	return &s->left[s->deps.process->generation->backend_slots[backend]];
}

uint64_t sampler_count_deleted(const struct sampler *s, unsigned backend, size_t offset)
{
	return counter_at(&s->left[s->deps.process->generation->backend_slots[backend]], offset);
}

/* --- reused slots and ids --- */

static void put(void *cleared, size_t offset, uint64_t sum)
{
	counter_t *t = (counter_t *)(void *)((char *)cleared + offset);

	atomic_store_explicit(t, sum, memory_order_relaxed);
}

/* Only the workers may write their counters, so a sum is reset by subtracting it from these. Returns
 * NULL if out of memory. */
static struct counters *inherited_counters(struct sampler *s)
{
	struct workers *w = s->deps.workers;

	if (!w->inherited)
		w->inherited = counters_new(
			s->cleared->n_listeners, s->cleared->n_backends, s->cleared->max_servers);
	return w->inherited;
}

static void add(void *counters, size_t offset, uint64_t n)
{
	put(counters, offset, counter_at(counters, offset) + n);
}

static void reset_listener(struct sampler *s, uint32_t slot)
{
	struct counters *inherited = inherited_counters(s);

	if (!inherited)
		return;
	for (size_t o = 0; o < sizeof(s->former); o += sizeof(counter_t)) {
		uint64_t sum = workers_sum_listener_slot(s->deps.workers, slot, o);

		add(&inherited->listeners[slot], o, -sum);
		add(&s->former, o, sum);
		add(&s->former_cleared, o, counter_at(&s->cleared->listeners[slot], o));
		put(&s->cleared->listeners[slot], o, 0);
	}
	s->listeners[slot] = (struct sampler_listener){0};
}

static void reset_backend(struct sampler *s, uint32_t slot)
{
	struct counters *inherited = inherited_counters(s);
	struct load *load = s->deps.load;

	if (!inherited)
		return;
	for (size_t o = 0; o < sizeof(struct counters_backend); o += sizeof(counter_t)) {
		add(&inherited->backends[slot], o,
			-workers_sum_backend_slot(s->deps.workers, slot, o));
		put(&s->cleared->backends[slot], o, 0);
	}
	s->backends[slot] = (struct sampler_backend){0};
	memset(&s->left[slot], 0, sizeof(s->left[slot]));
	recent_reset_backend(s->recent, slot);
	atomic_store_explicit(&load->tickets[slot].next, 0, memory_order_relaxed);
}

static void reset_server(struct sampler *s, uint32_t id)
{
	struct counters *inherited = inherited_counters(s);
	const struct workers *w = s->deps.workers;

	if (!inherited)
		return;
	/* This gauge is not summed. Workers only store to it, so another writer is safe. */
	for (size_t i = 0; i < w->count; i++)
		w->handles[i].counters->servers[id].last_session_s = 0;
	for (size_t o = 0; o < sizeof(struct counters_server); o += sizeof(counter_t))
		add(&inherited->servers[id], o, -workers_sum_server(w, id, o));
}

/* Records a slot's owner, and returns whether it follows another one. A slot that the previous
 * generation had was never free, even if its name has changed. */
static bool change_owner(const struct sampler *s, struct slot_owner *owner, const char *name)
{
	const struct slot_owner before = *owner;

	owner->name = fnv64(FNV64_START, span_str(name));
	owner->generation = s->deps.process->generation->number;
	return before.generation != 0 && before.generation != s->generation &&
	       before.name != owner->name;
}

void sampler_configure(struct sampler *s)
{
	const struct generation *g = s->deps.process->generation;

	for (uint32_t i = 0; i < g->n_listeners; i++)
		if (g->listeners[i] &&
			change_owner(s, &s->listener_owners[i], g->listeners[i]->name))
			reset_listener(s, i);
	for (uint32_t i = 0; i < g->n_backends; i++)
		if (g->backends[i] && change_owner(s, &s->backend_owners[i], g->backends[i]->name))
			reset_backend(s, i);
	s->generation = g->number;
}

static uint64_t hash_server(const struct server *srv)
{
	uint64_t backend = fnv64(FNV64_START, span_str(srv->backend->conf->name));

	return fnv64(fnv64_byte(backend, '/'), span_str(srv->name)) | 1;
}

static void clear_server(struct sampler *s, uint32_t id)
{
	for (size_t o = 0; o < sizeof(s->cleared->servers[id]); o += sizeof(counter_t))
		put(&s->cleared->servers[id], o, workers_sum_server(s->deps.workers, id, o));
}

/* Uses the current counters as the baseline for rates and averages. */
void sampler_server_created(struct sampler *s, const struct server *srv)
{
	const struct sampler_deps *deps = &s->deps;
	uint32_t id = srv->id;
	struct sampler_server *v = &s->servers[id];
	uint64_t timed;

	/* The metrics of a server that returns continue, as its time series do. */
	if (s->deleted_names[id] != 0 && s->deleted_names[id] != hash_server(srv))
		reset_server(s, id);
	timed = workers_sum_server(deps->workers, id, offsetof(struct counters_server, timed));
	clear_server(s, id);
	recent_reset_server(s->recent, id);
	*v = (struct sampler_server){0};
	v->sessions.last =
		workers_sum_server(deps->workers, id, offsetof(struct counters_server, opened));
	v->connect.last_sum = workers_sum_server(
		deps->workers, id, offsetof(struct counters_server, connect_us_sum));
	v->first_byte.last_sum = workers_sum_server(
		deps->workers, id, offsetof(struct counters_server, first_byte_us_sum));
	v->total.last_sum = workers_sum_server(
		deps->workers, id, offsetof(struct counters_server, total_us_sum));
	v->connect.last_count = v->first_byte.last_count = v->total.last_count = timed;
}

void sampler_server_deleted(struct sampler *s, const struct server *srv)
{
	struct counters_server *left = &s->left[srv->backend->slot];

	for (size_t o = 0; o < sizeof(*left); o += sizeof(counter_t))
		add(left, o, sampler_count_server(s, srv->id, o));
	s->deleted_names[srv->id] = hash_server(srv);
}

/* --- clear counters --- */

static void clear_peaks(struct sampler *s)
{
	const struct sampler_deps *deps = &s->deps;
	struct sampler_process *p = &s->process;

	p->connections.max = p->sessions.max = p->secured.max = p->bytes_out.max = 0;
	for (uint32_t i = 0; i < deps->process->generation->n_listeners; i++) {
		struct sampler_listener *l = &s->listeners[i];

		l->current_max = l->sessions.max = l->connections.max = l->requests.max = 0;
	}
	for (uint32_t i = 0; i < deps->process->generation->n_backends; i++) {
		struct sampler_backend *b = &s->backends[i];

		b->current_max = b->queue_max = b->sessions.max = 0;
	}
	for (uint32_t i = 0; i < servers_ids(deps->servers); i++)
		s->servers[i].current_max = s->servers[i].sessions.max = 0;
}

/* Every member of these structs is a counter_t: one step each. */
static void clear_counts(struct sampler *s)
{
	const struct sampler_deps *deps = &s->deps;
	struct counters *t = s->cleared;

	for (size_t o = 0; o < offsetof(struct counters, n_listeners); o += sizeof(counter_t))
		put(t, o, workers_sum(deps->workers, o));
	for (uint32_t i = 0; i < deps->process->generation->n_listeners; i++)
		for (size_t o = 0; o < sizeof(t->listeners[i]); o += sizeof(counter_t))
			put(&t->listeners[i], o, workers_sum_listener_slot(deps->workers, i, o));
	for (uint32_t i = 0; i < deps->process->generation->n_backends; i++)
		for (size_t o = 0; o < sizeof(t->backends[i]); o += sizeof(counter_t))
			put(&t->backends[i], o, workers_sum_backend_slot(deps->workers, i, o));
	s->former_cleared = s->former;
	memset(s->left, 0, deps->process->generation->n_backends * sizeof(*s->left));
	for (uint32_t i = 0; i < servers_ids(deps->servers); i++)
		clear_server(s, i);
	recent_reset(s->recent);
}

void sampler_clear(struct sampler *s, bool all)
{
	clear_peaks(s);
	if (all)
		clear_counts(s);
}

static void still(struct sampler_rate *r)
{
	r->now = r->max = 0;
}

void sampler_rebase(struct sampler *s)
{
	const struct counters *shape = s->cleared;
	struct mono now = mono_now();

	s->last_tick.us = now.us - 1;
	sampler_tick(s, now);
	still(&s->process.connections);
	still(&s->process.sessions);
	still(&s->process.secured);
	still(&s->process.bytes_out);
	for (uint32_t i = 0; i < shape->n_listeners; i++) {
		still(&s->listeners[i].sessions);
		still(&s->listeners[i].connections);
		still(&s->listeners[i].requests);
	}
	for (uint32_t i = 0; i < shape->n_backends; i++)
		still(&s->backends[i].sessions);
	for (uint32_t i = 0; i < shape->max_servers; i++)
		still(&s->servers[i].sessions);
}
