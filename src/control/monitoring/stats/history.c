#include "control/monitoring/stats/history.h"

#include "control/core/workers/workers.h"
#include "control/monitoring/stats/recent.h"
#include "control/monitoring/stats/sampler.h"
#include "log/log.h"

#include <stdlib.h>

#define LISTENER(member) offsetof(struct counters_listener, member)

/* The listener counters whose increase is recorded. */
static const struct {
	const char *name;
	size_t offset;
} counted[] = {
	{"sessions", LISTENER(opened)},
	{"bytes_in", LISTENER(bytes_in)},
	{"bytes_out", LISTENER(bytes_out)},
	{"1xx", LISTENER(answers[0])},
	{"2xx", LISTENER(answers[1])},
	{"3xx", LISTENER(answers[2])},
	{"4xx", LISTENER(answers[3])},
	{"5xx", LISTENER(answers[4])},
};

enum { COUNTED = sizeof(counted) / sizeof(counted[0]) };
enum { TIME = COUNTED, DURATION, CONNECTIONS, FAILED, P50, P95, SERIES };

static const char *series_name(unsigned i)
{
	static const char *const others[SERIES - COUNTED] = {"time", "duration_ms", "connections",
		"failed", "first_byte_p50_us", "first_byte_p95_us"};

	return i < COUNTED ? counted[i].name : others[i - COUNTED];
}

struct totals {
	uint64_t counted[COUNTED], failed, first_byte[COUNTERS_BUCKETS];
};

struct history {
	const struct sampler_deps *deps;
	struct mono last;
	struct totals before;
	size_t n; /* points ever recorded */
	uint64_t points[HISTORY_POINTS][SERIES];
};

struct history *history_new(const struct sampler_deps *deps)
{
	struct history *h = calloc(1, sizeof(*h));

	if (h) {
		h->deps = deps;
		h->last = mono_now();
	}
	return h;
}

static void add_worker(struct totals *t, const struct counters *c, const struct generation *g)
{
	for (uint32_t slot = 0; slot < g->n_listeners; slot++)
		for (unsigned i = 0; i < COUNTED; i++)
			t->counted[i] += counter_at(&c->listeners[slot], counted[i].offset);
	for (uint32_t slot = 0; slot < g->n_backends; slot++) {
		t->failed += counter_get(&c->backends[slot].failed);
		for (unsigned i = 0; i < COUNTERS_BUCKETS; i++)
			t->first_byte[i] += counter_get(&c->backends[slot].first_byte.bucket[i]);
	}
}

void history_tick(struct history *h, struct mono now)
{
	uint64_t elapsed_ms = mono_diff_us(h->last, now) / 1000, buckets[COUNTERS_BUCKETS], *point;
	struct totals t = {0};

	if (elapsed_ms < HISTORY_STEP_S * 1000 - 500) /* ticks are not exactly a second apart */
		return;
	for (size_t i = 0; i < h->deps->workers->count; i++)
		add_worker(&t, h->deps->workers->handles[i].counters, h->deps->process->generation);
	point = h->points[h->n++ % HISTORY_POINTS];
	for (unsigned i = 0; i < COUNTED; i++)
		point[i] = t.counted[i] - h->before.counted[i];
	for (unsigned i = 0; i < COUNTERS_BUCKETS; i++)
		buckets[i] = t.first_byte[i] - h->before.first_byte[i];
	point[TIME] = log_wall_us() / 1000000;
	point[DURATION] = elapsed_ms;
	point[CONNECTIONS] = atomic_load(&h->deps->load->connections);
	point[FAILED] = t.failed - h->before.failed;
	point[P50] = recent_percentile_us(buckets, 50);
	point[P95] = recent_percentile_us(buckets, 95);
	h->before = t;
	h->last = now;
}

json_t *history_json(const struct history *h)
{
	json_t *all = json_pack("{s:i}", "step_s", HISTORY_STEP_S);
	size_t first = h->n > HISTORY_POINTS ? h->n - HISTORY_POINTS : 0;
	int failed = 0;

	for (unsigned i = 0; i < SERIES; i++) {
		json_t *values = json_array();

		for (size_t k = first; k < h->n; k++)
			failed |= json_array_append_new(
				values, json_integer((json_int_t)h->points[k % HISTORY_POINTS][i]));
		failed |= json_object_set_new(all, series_name(i), values);
	}
	if (!failed)
		return all;
	json_decref(all);
	return NULL;
}

void history_restore(struct history *h, const json_t *saved)
{
	size_t n = json_array_size(json_object_get(saved, "time"));

	h->n = n < HISTORY_POINTS ? n : HISTORY_POINTS;
	for (unsigned i = 0; i < SERIES; i++) {
		const json_t *values = json_object_get(saved, series_name(i));

		for (size_t k = 0; k < h->n; k++)
			h->points[k][i] =
				(uint64_t)json_integer_value(json_array_get(values, n - h->n + k));
	}
}
