#include "balance/plan.h"

#include "base/bug.h"

#include <stdlib.h>

static void copy_entries(struct balance_plan *p, const struct balance_target *t, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (t[i].weight == 0)
			continue;
		p->entries[p->n++] = (struct balance_entry){
			.id = t[i].id,
			.weight = t[i].weight,
			.max_active = t[i].max_active,
			.index = (uint16_t)i,
			.tag = t[i].tag,
		};
	}
}

bool balance_plan_add(
	struct balance_plan *p, enum balance_algo algo, const struct balance_target *t)
{
	if (p->n == 0)
		return true;
	switch (algo) {
	case BALANCE_ROUNDROBIN:
	case BALANCE_RANDOM2:
		return p->sequence_len > 0 || balance_sequence_build(p);
	case BALANCE_SOURCE:
		return p->ring_len > 0 || balance_ring_build(p, t);
	case BALANCE_HASH:
		return balance_plan_add(p, BALANCE_ROUNDROBIN, t) &&
		       balance_plan_add(p, BALANCE_SOURCE, t);
	case BALANCE_LEASTCONN:
	case BALANCE_FIRST:
		return true;
	}
	BUG_ON(true);
}

struct balance_plan *balance_plan_new(
	enum balance_algo algo, const struct balance_target *t, size_t n)
{
	struct balance_plan *p = calloc(1, sizeof(*p));

	BUG_ON(n > BALANCE_TARGETS_MAX);
	if (!p)
		return NULL;
	p->algo = algo;
	p->entries = calloc(n > 0 ? n : 1, sizeof(*p->entries));
	if (!p->entries)
		goto fail;
	copy_entries(p, t, n);
	balance_steps_build(p);
	if (!balance_plan_add(p, algo, t))
		goto fail;
	return p;
fail:
	balance_plan_free(p);
	return NULL;
}

void balance_plan_free(struct balance_plan *p)
{
	if (!p)
		return;
	free(p->ring);
	free(p->sequence);
	free(p->entries);
	free(p);
}

/* Without an open server, balance_pick_least() tells "all full" from "all tried". */
static int pick_first(const struct balance_plan *p, const struct balance_draw *d)
{
	for (uint32_t i = 0; i < p->n; i++)
		if (balance_is_open(&p->entries[i], d))
			return (int)i;
	return balance_pick_least(p, d);
}

static int pick_entry(
	const struct balance_plan *p, enum balance_algo algo, const struct balance_draw *d)
{
	switch (algo) {
	case BALANCE_ROUNDROBIN:
	case BALANCE_HASH:
		return balance_pick_sequence(p, d);
	case BALANCE_LEASTCONN:
		return balance_pick_least(p, d);
	case BALANCE_SOURCE:
		return balance_pick_ring(p, d);
	case BALANCE_RANDOM2:
		return balance_pick_random2(p, d);
	case BALANCE_FIRST:
		return pick_first(p, d);
	}
	BUG_ON(true);
}

int balance_pick_by(
	const struct balance_plan *p, enum balance_algo algo, const struct balance_draw *d)
{
	int e;

	if (p->n == 0)
		return BALANCE_NONE;
	e = pick_entry(p, algo, d);
	return e < 0 ? e : p->entries[e].index;
}

int balance_pick(const struct balance_plan *p, const struct balance_draw *d)
{
	return balance_pick_by(p, p->algo, d);
}
