#include "control/monitoring/stats/recent.h"

#include "base/sparse.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/sampler.h"

#include <stdlib.h>

enum { MARKS = 5, MARK_MS = 60000 };

struct recent {
	const struct sampler_deps *deps;
	struct recent_counts (*backends)[MARKS]; /* by slot */
	struct recent_counts (*servers)[MARKS];	 /* by id */
	struct recent_counts own[MARKS];
	unsigned oldest;
	struct mono due;
};

struct recent *recent_new(const struct sampler_deps *deps)
{
	const struct counters *shape = deps->workers->handles[0].counters;
	struct recent *r = calloc(1, sizeof(*r));

	if (!r)
		return NULL;
	r->deps = deps;
	r->due = mono_add_ms(mono_now(), MARK_MS);
	r->backends = sparse_new(shape->n_backends + 1, sizeof(*r->backends));
	r->servers = sparse_new(shape->max_servers + 1, sizeof(*r->servers));
	if (r->backends && r->servers)
		return r;
	recent_free(r);
	return NULL;
}

void recent_free(struct recent *r)
{
	if (!r)
		return;
	free(r->backends);
	free(r->servers);
	free(r);
}

static void add_all(uint64_t *to, const counter_t *from, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		to[i] += counter_get(&from[i]);
}

/* Reads only this process's workers, so totals inherited in an upgrade are never recent. */
static struct recent_counts read_backend(const struct workers *workers, uint32_t slot)
{
	struct recent_counts c = {0};

	for (size_t i = 0; i < workers->count; i++) {
		const struct counters_backend *b = &workers->handles[i].counters->backends[slot];

		c.failed += counter_get(&b->failed);
		c.harmless += counter_get(&b->harmless);
		c.dropped += counter_get(&b->dropped);
		c.finished += counter_get(&b->total.count);
		add_all(c.classes, b->answers, COUNTERS_STATUS_CLASSES);
		add_all(c.codes, b->codes, COUNTERS_CODES);
		add_all(c.first_byte, b->first_byte.bucket, COUNTERS_BUCKETS);
	}
	return c;
}

static struct recent_counts read_server(const struct workers *workers, uint32_t id)
{
	struct recent_counts c = {0};

	for (size_t i = 0; i < workers->count; i++) {
		const struct counters_server *s = &workers->handles[i].counters->servers[id];
		uint64_t refused = counter_get(&s->connect_errors);

		c.failed += counter_get(&s->failed) + refused;
		c.harmless += counter_get(&s->harmless);
		c.dropped += counter_get(&s->dropped);
		c.finished += counter_get(&s->closed) + refused;
		c.abandoned += counter_get(&s->abandoned);
		add_all(c.classes, s->answers, COUNTERS_STATUS_CLASSES);
		add_all(c.codes, s->codes, COUNTERS_CODES);
		add_all(c.first_byte, s->first_byte.bucket, COUNTERS_BUCKETS);
	}
	return c;
}

static struct recent_counts read_own(const struct workers *workers)
{
	struct recent_counts c = {0};

	for (size_t i = 0; i < workers->count; i++) {
		add_all(c.classes, workers->handles[i].counters->own_classes,
			COUNTERS_STATUS_CLASSES);
		add_all(c.codes, workers->handles[i].counters->own_codes, COUNTERS_CODES);
	}
	for (unsigned i = 0; i < COUNTERS_STATUS_CLASSES; i++)
		c.finished += c.classes[i];
	c.failed = c.classes[COUNTERS_STATUS_CLASSES - 1];
	return c;
}

/* Skips the write for an idle entry, so that its memory is never touched. */
static void mark(struct recent_counts *to, unsigned n, const struct recent_counts *now)
{
	for (unsigned i = 0; i < n; i++)
		if (memcmp(&to[i], now, sizeof(*now)) != 0)
			to[i] = *now;
}

static void mark_all(struct recent *r, unsigned first, unsigned n)
{
	struct recent_counts now = read_own(r->deps->workers);

	mark(&r->own[first], n, &now);
	for (uint32_t slot = 0; slot < r->deps->process->generation->n_backends; slot++) {
		now = read_backend(r->deps->workers, slot);
		mark(&r->backends[slot][first], n, &now);
	}
	for (uint32_t id = 0; id < servers_ids(r->deps->servers); id++) {
		now = read_server(r->deps->workers, id);
		mark(&r->servers[id][first], n, &now);
	}
}

void recent_tick(struct recent *r, struct mono now)
{
	if (!mono_reached(now, r->due))
		return;
	r->due = mono_add_ms(now, MARK_MS);
	mark_all(r, r->oldest, 1);
	r->oldest = (r->oldest + 1) % MARKS;
}

void recent_reset(struct recent *r)
{
	mark_all(r, 0, MARKS);
}

void recent_reset_backend(struct recent *r, uint32_t slot)
{
	struct recent_counts now = read_backend(r->deps->workers, slot);

	mark(r->backends[slot], MARKS, &now);
}

void recent_reset_server(struct recent *r, uint32_t id)
{
	struct recent_counts now = read_server(r->deps->workers, id);

	mark(r->servers[id], MARKS, &now);
}

static void subtract(struct recent_counts *c, const struct recent_counts *before)
{
	c->finished -= before->finished;
	c->failed -= before->failed;
	c->harmless -= before->harmless;
	c->dropped -= before->dropped;
	c->abandoned -= before->abandoned;
	if (c->finished < c->failed) /* a worker counts the failure first */
		c->finished = c->failed;
	for (unsigned i = 0; i < COUNTERS_STATUS_CLASSES; i++)
		c->classes[i] -= before->classes[i];
	for (unsigned i = 0; i < COUNTERS_CODES; i++)
		c->codes[i] -= before->codes[i];
	for (unsigned i = 0; i < COUNTERS_BUCKETS; i++)
		c->first_byte[i] -= before->first_byte[i];
}

void recent_backend(const struct recent *r, const struct backend *b, struct recent_counts *ret)
{
	*ret = read_backend(r->deps->workers, b->slot);
	subtract(ret, &r->backends[b->slot][r->oldest]);
}

void recent_server(const struct recent *r, const struct server *s, struct recent_counts *ret)
{
	*ret = read_server(r->deps->workers, s->id);
	subtract(ret, &r->servers[s->id][r->oldest]);
}

void recent_own(const struct recent *r, struct recent_counts *ret)
{
	*ret = read_own(r->deps->workers);
	subtract(ret, &r->own[r->oldest]);
}

uint64_t recent_samples(const uint64_t buckets[COUNTERS_BUCKETS])
{
	uint64_t n = 0;

	for (unsigned i = 0; i < COUNTERS_BUCKETS; i++)
		n += buckets[i];
	return n;
}

uint64_t recent_percentile_us(const uint64_t buckets[COUNTERS_BUCKETS], unsigned percent)
{
	double rank = (double)recent_samples(buckets) * percent / 100;
	uint64_t low = 0;

	if (rank <= 0)
		return 0;
	for (unsigned i = 0; i < COUNTERS_BUCKETS - 1; i++) {
		uint64_t high = counters_bucket_limit_us(i);

		if (rank <= (double)buckets[i])
			return low + (uint64_t)((double)(high - low) * rank / (double)buckets[i]);
		rank -= (double)buckets[i];
		low = high;
	}
	return low;
}
