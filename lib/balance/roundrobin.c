/* Round robin and random2, which both select from the weighted sequence. */
#include "balance/plan.h"

static uint32_t place(uint32_t random, uint32_t len)
{
	return (uint32_t)((uint64_t)random * len >> 32);
}

/* Returns the first eligible server from `at` on, other than `except`, or -1 if none is near. */
static inline int open_from(
	const struct balance_plan *p, const struct balance_draw *d, uint32_t at, int except)
{
	for (uint32_t step = 0; step < p->sequence_len && step < BALANCE_WALK_MAX; step++) {
		uint16_t e = p->sequence[at];

		if (e != except && balance_is_open(&p->entries[e], d))
			return e;
		if (++at == p->sequence_len)
			at = 0;
	}
	return -1;
}

int balance_pick_sequence(const struct balance_plan *p, const struct balance_draw *d)
{
	int e = open_from(p, d, (uint32_t)(d->ticket % p->sequence_len), -1);

	return e >= 0 ? e : balance_pick_least(p, d);
}

/* Counts the excluded positions from a ticket on. Without a sequence, tickets index the entries. */
static uint32_t count_excluded(const struct balance_plan *p, uint64_t ticket, uint64_t excluded)
{
	uint32_t len = p->sequence ? p->sequence_len : p->n, at = (uint32_t)(ticket % len);

	for (uint32_t step = 0; step < len && step < BALANCE_WALK_MAX; step++) {
		if (!(excluded >> p->entries[p->sequence ? p->sequence[at] : at].tag & 1))
			return step;
		if (++at == len)
			at = 0;
	}
	return 0;
}

uint64_t balance_next_ticket(
	const struct balance_plan *p, _Atomic uint64_t *cursor, uint64_t excluded)
{
	uint64_t seen = atomic_load_explicit(cursor, memory_order_relaxed), ticket;

	do
		ticket = seen + (p->n > 0 ? count_excluded(p, seen, excluded) : 0);
	while (!atomic_compare_exchange_weak_explicit(
		cursor, &seen, ticket + 1, memory_order_relaxed, memory_order_relaxed));
	return ticket;
}

/*
 * The power of two choices (Mitzenmacher 2001): pick two weighted random servers and use the less
 * loaded. This is nearly as even as leastconn, and does not flood a single idle server.
 */
int balance_pick_random2(const struct balance_plan *p, const struct balance_draw *d)
{
	int a = open_from(p, d, place((uint32_t)d->random, p->sequence_len), -1);
	int b = open_from(p, d, place((uint32_t)(d->random >> 32), p->sequence_len), a);
	if (a < 0)
		return balance_pick_least(p, d);
	if (b < 0)
		return a;
	return balance_load(&p->entries[b], d) < balance_load(&p->entries[a], d) ? b : a;
}
