#include "control/security/limits/shared_limits.h"

#include "config/middleware/settings.h"
#include "control/cluster/cluster.h"
#include "control/core/timer.h"
#include "ratelimit/usage.h"

#include <arpa/inet.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

enum {
	LOOK_S = 2, /* polling interval for cluster key changes */
	REPORT_AFTER_MS = 100,
};

_Static_assert((int)USAGE_PAGES == (int)CLUSTER_RECORD_LIMITS_KEYS, "each page has a record key");
_Static_assert((unsigned)USAGE_PAGE_BYTES <= CLUSTER_VALUE_MAX, "a page fits a record");

/* The usage reported by one peer. */
struct node_usage {
	struct list all;
	uint64_t node;
	struct usage usage;
};

/* One limit of the present configuration. */
struct limit {
	uint32_t id; /* on all nodes */
	load_sources *table;
	struct sources_limit rate;
};

struct shared_limits {
	struct shared_limits_deps deps;
	struct cluster_subscriber subscriber;
	struct event *look;    /* every LOOK_S */
	struct event *publish; /* runs while pages wait */
	struct document *document;
	struct usage own;
	struct list others;
	struct limit *limits; /* by id */
	size_t n_limits;
	uint32_t generation; /* the generation that `limits` came from */
};

/* --- limits by their names --- */

/* Derives the ID from the limit's name, so that it survives a change of rate. */
static uint32_t id_of(const char *name)
{
	uint8_t hash[crypto_generichash_BYTES_MIN];
	uint32_t id;

	crypto_generichash(hash, sizeof(hash), (const uint8_t *)name, strlen(name), NULL, 0);
	memcpy(&id, hash, sizeof(id));
	return ntohl(id);
}

static const char *name_of(const struct shared_limits_deps *deps, const load_sources *table)
{
	const struct load *load = deps->load;

	if (table >= load->per_limit && table < load->per_limit + load->n_limits)
		return slots_name(
			&deps->process->generations->limits, (uint32_t)(table - load->per_limit));
	return slots_name(
		&deps->process->generations->listeners, (uint32_t)(table - load->per_listener));
}

static int by_id(const void *a, const void *b)
{
	const struct limit *x = a, *y = b;

	return (x->id > y->id) - (x->id < y->id);
}

static bool is_shared(const struct config_rate_limit *conf)
{
	return conf->count > 0 && conf->store == LIMIT_CLUSTER && !conf->is_inherited;
}

static void add_limit(
	struct shared_limits *s, load_sources *table, const struct config_rate_limit *conf)
{
	s->limits[s->n_limits++] = (struct limit){
		.id = id_of(name_of(&s->deps, table)),
		.table = table,
		.rate = load_rate(conf),
	};
}

static void add_limits(struct shared_limits *s, const struct generation *g)
{
	const struct config *c = g->config;
	struct load *load = s->deps.load;

	for (size_t i = 0; i < c->n_listeners; i++)
		if (is_shared(&c->listeners[i].rate_limit))
			add_limit(s, &load->per_listener[g->listener_slots[i]],
				&c->listeners[i].rate_limit);
	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		if (is_shared(&m->limit.rate))
			add_limit(s, &load->per_limit[g->limit_slots[m->limit.table]],
				&m->limit.rate);
}

/* If out of memory, no limits are shared until the next generation. */
static void follow_generation(struct shared_limits *s)
{
	const struct generation *g = s->deps.process->generation;

	if (s->generation == g->number)
		return;
	s->generation = g->number;
	s->n_limits = 0;
	free(s->limits);
	s->limits = malloc(
		(g->config->n_listeners + g->config->n_request_limits + 1) * sizeof(*s->limits));
	if (!s->limits)
		return;
	add_limits(s, g);
	qsort(s->limits, s->n_limits, sizeof(*s->limits), by_id);
}

/* --- peers' usage --- */

static void on_more(void *arg, uint32_t id, uint64_t key, uint32_t n)
{
	const struct shared_limits *s = arg;
	const struct limit wanted = {.id = id};
	const struct limit *l = s->n_limits > 0 ? bsearch(&wanted, s->limits, s->n_limits,
							  sizeof(*s->limits), by_id)
						: NULL;

	if (l)
		sources_charge(load_sources_of(l->table), key, mono_now(), &l->rate, n);
}

static struct node_usage *find(struct shared_limits *s, uint64_t node)
{
	list_for_each (it, &s->others) {
		struct node_usage *o = container_of(it, struct node_usage, all);

		if (o->node == node)
			return o;
	}
	return NULL;
}

/* NULL: out of memory. */
static struct node_usage *find_or_add(struct shared_limits *s, uint64_t node)
{
	struct node_usage *o = find(s, node);

	if (o)
		return o;
	o = calloc(1, sizeof(*o));
	if (!o)
		return NULL;
	o->node = node;
	list_add_tail(&s->others, &o->all);
	return o;
}

static void on_page(void *arg, uint64_t origin, unsigned page, struct span value)
{
	struct shared_limits *s = arg;
	struct node_usage *o = find_or_add(s, origin);

	if (!o)
		return;
	follow_generation(s);
	usage_read(&o->usage, page, value, on_more, s);
}

static void drop(struct node_usage *o)
{
	list_del(&o->all);
	free(o);
}

static void on_forgotten(void *arg, uint64_t node)
{
	struct node_usage *o = find(arg, node);

	if (o)
		drop(o);
}

/* --- local usage --- */

static void publish(struct shared_limits *s)
{
	uint8_t value[USAGE_PAGE_BYTES];
	unsigned page;

	while (usage_next_page(&s->own, &page))
		document_publish(
			s->document, page, span_of(value, usage_write(&s->own, page, value)));
}

static void on_publish(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	publish(arg);
}

void shared_limits_on_usage(struct shared_limits *s, const struct limit_usage *passed, size_t n)
{
	for (size_t i = 0; i < n; i++)
		usage_add(&s->own, id_of(name_of(&s->deps, passed[i].limit)), passed[i].key,
			passed[i].n);
	if (n > 0 && !event_pending(s->publish, EV_TIMEOUT, NULL))
		timer_add_ms(s->publish, REPORT_AFTER_MS);
}

/* --- life --- */

static void take_key(struct shared_limits *s)
{
	uint8_t secret[1][CLUSTER_SECRET_BYTES];

	if (cluster_derive(s->deps.cluster, "limits..", secret, 1) == 1)
		load_set_cluster_key(s->deps.load, secret[0]);
	sodium_memzero(secret, sizeof(secret));
}

static void on_poll(evutil_socket_t fd, short what, void *arg)
{
	struct shared_limits *s = arg;

	(void)fd;
	(void)what;
	take_key(s);
	usage_decay(&s->own);
}

struct shared_limits *shared_limits_new(const struct shared_limits_deps *deps)
{
	static const struct cluster_hooks hooks = {.forgotten = on_forgotten};
	static const struct document_type type = {
		.first_key = CLUSTER_RECORD_LIMITS, .n_records = USAGE_PAGES, .changed = on_page};
	struct shared_limits *s = calloc(1, sizeof(*s));

	if (!s)
		return NULL;
	s->deps = *deps;
	list_init(&s->others);
	s->publish = event_new(deps->base, -1, 0, on_publish, s);
	s->look = event_new(deps->base, -1, EV_PERSIST, on_poll, s);
	s->document = cluster_document(deps->cluster, &type, s);
	if (!s->document || !s->publish || !s->look || timer_add_ms(s->look, LOOK_S * 1000) < 0) {
		shared_limits_free(s);
		return NULL;
	}
	take_key(s);
	usage_begin(&s->own);
	publish(s);
	cluster_subscribe(deps->cluster, &s->subscriber, &hooks, s);
	return s;
}

void shared_limits_free(struct shared_limits *s)
{
	if (!s)
		return;
	event_free_if(s->publish);
	event_free_if(s->look);
	list_for_each_safe (it, &s->others)
		drop(container_of(it, struct node_usage, all));
	free(s->limits);
	free(s);
}
