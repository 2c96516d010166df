#include "runtime/counters.h"

#include "base/sparse.h"

#include <stdlib.h>

const uint16_t counters_codes[COUNTERS_CODES] = {
	200, 204, 206, 301, 302, 304, 400, 401, 403, 404, 413, 429, 500, 502, 503, 504};

void counters_count_code(counter_t codes[COUNTERS_CODES], unsigned status)
{
	for (unsigned i = 0; i < COUNTERS_CODES && counters_codes[i] <= status; i++)
		if (counters_codes[i] == status)
			counter_add(&codes[i], 1);
}

uint64_t counters_bucket_limit_us(unsigned i)
{
	return 64ull << i;
}

void counters_observe(struct counters_histogram *h, uint64_t us)
{
	unsigned i = us < 64 ? 0 : 64 - (unsigned)__builtin_clzll(us >> 6);

	counter_add(&h->bucket[i < COUNTERS_BUCKETS ? i : COUNTERS_BUCKETS - 1], 1);
	counter_add(&h->count, 1);
	counter_add(&h->sum_us, us);
}

struct counters *counters_new(uint32_t n_listeners, uint32_t n_backends, uint32_t max_servers)
{
	struct counters *t = aligned_alloc(alignof(struct counters), sizeof(*t));

	if (!t)
		return NULL;
	*t = (struct counters){
		.n_listeners = n_listeners, .n_backends = n_backends, .max_servers = max_servers};
	t->listeners = sparse_new(n_listeners + 1, sizeof(*t->listeners));
	t->backends = sparse_new(n_backends + 1, sizeof(*t->backends));
	t->servers = sparse_new(max_servers + 1, sizeof(*t->servers));
	t->outcomes = sparse_new(max_servers + 1, sizeof(*t->outcomes));
	if (!t->listeners || !t->backends || !t->servers || !t->outcomes) {
		counters_free(t);
		return NULL;
	}
	return t;
}

void counters_free(struct counters *t)
{
	if (!t)
		return;
	free(t->listeners);
	free(t->backends);
	free(t->servers);
	free(t->outcomes);
	free(t);
}
