/* The layout of a balancing plan. Private to lib/balance. */
#ifndef BALANCE_PLAN_H
#define BALANCE_PLAN_H

#include "balance/balance.h"

#include <stdbool.h>

/* A target that may be chosen (weight > 0), packed for the linear scan: 20 bytes. */
struct balance_entry {
	uint32_t id;
	uint32_t step; /* load added by one connection; see leastconn.c */
	uint32_t weight;
	uint32_t max_active;
	uint16_t index; /* position in the caller's array of targets */
	uint8_t tag;
};

struct balance_plan {
	enum balance_algo algo;
	uint32_t n; /* number of entries */
	struct balance_entry *entries;

	/* For roundrobin and random2: indexes into `entries`, each repeated by its weight. */
	uint16_t *sequence;
	uint32_t sequence_len;

	/* For source hashing, sorted: 48 bits of ring position, 16 bits of index into `entries`. */
	uint64_t *ring;
	uint32_t ring_len;
};

void balance_steps_build(struct balance_plan *p);
bool balance_sequence_build(struct balance_plan *p);
bool balance_ring_build(struct balance_plan *p, const struct balance_target *t);

/* Each returns an index into `entries`, BALANCE_NONE or BALANCE_FULL. */
int balance_pick_sequence(const struct balance_plan *p, const struct balance_draw *d);
int balance_pick_least(const struct balance_plan *p, const struct balance_draw *d);
int balance_pick_ring(const struct balance_plan *p, const struct balance_draw *d);
int balance_pick_random2(const struct balance_plan *p, const struct balance_draw *d);

/* After skipping this many servers, a search falls back to leastconn to bound its time. */
enum { BALANCE_WALK_MAX = 256 };

static inline uint32_t balance_active(const struct balance_entry *e, const struct balance_draw *d)
{
	return d->active ? atomic_load_explicit(&d->active[e->id], memory_order_relaxed) : 0;
}

/* Returns the server's scaled load including the new connection. */
static inline uint64_t balance_load(const struct balance_entry *e, const struct balance_draw *d)
{
	return ((uint64_t)balance_active(e, d) + 1) * e->step;
}

static inline bool balance_is_full(const struct balance_entry *e, const struct balance_draw *d)
{
	return e->max_active > 0 && balance_active(e, d) >= e->max_active;
}

static inline bool balance_is_tried(const struct balance_entry *e, const struct balance_draw *d)
{
	for (unsigned i = 0; i < d->n_tried; i++)
		if (d->tried[i] == e->index)
			return true;
	return d->excluded >> e->tag & 1;
}

static inline bool balance_is_open(const struct balance_entry *e, const struct balance_draw *d)
{
	return !balance_is_full(e, d) && !balance_is_tried(e, d);
}

/* Returns the greatest common divisor; gcd(0, x) is x. */
static inline uint64_t balance_gcd(uint64_t a, uint64_t b)
{
	while (b > 0) {
		uint64_t rest = a % b;

		a = b;
		b = rest;
	}
	return a;
}

#endif
