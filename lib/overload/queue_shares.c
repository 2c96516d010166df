#include "overload/queue_shares.h"

static uint32_t entries_of(const struct queue_shares_table *t, uint64_t key)
{
	return atomic_load_explicit(
		&t->_entries[key % QUEUE_SHARES_COUNTERS], memory_order_relaxed);
}

static uint64_t largest_of(const struct queue_shares *s)
{
	return atomic_load_explicit(&s->_largest, memory_order_relaxed);
}

static uint32_t excess_of(const struct queue_shares *s)
{
	return atomic_load_explicit(&s->_excess, memory_order_relaxed);
}

void queue_shares_add(struct queue_shares *s, struct queue_shares_table *t, uint64_t key)
{
	atomic_fetch_add_explicit(
		&t->_entries[key % QUEUE_SHARES_COUNTERS], 1, memory_order_relaxed);
	queue_shares_compare(s, t, key);
}

void queue_shares_remove(struct queue_shares_table *t, uint64_t key)
{
	atomic_fetch_sub_explicit(
		&t->_entries[key % QUEUE_SHARES_COUNTERS], 1, memory_order_relaxed);
}

void queue_shares_compare(struct queue_shares *s, const struct queue_shares_table *t, uint64_t key)
{
	uint64_t largest = largest_of(s);

	if (key != largest && entries_of(t, key) >= entries_of(t, largest))
		atomic_store_explicit(&s->_largest, key, memory_order_relaxed);
}

bool queue_shares_admit(struct queue_shares *s, const struct queue_shares_table *t, uint64_t key)
{
	queue_shares_compare(s, t, key);
	if (entries_of(t, largest_of(s)) < entries_of(t, key) + 2 + excess_of(s))
		return false;
	atomic_fetch_add_explicit(&s->_excess, 1, memory_order_relaxed);
	return true;
}

bool queue_shares_find_excess(
	const struct queue_shares *s, const struct queue_shares_table *t, uint64_t *ret_key)
{
	uint64_t key = largest_of(s);

	if (excess_of(s) == 0 || entries_of(t, key) < 2)
		return false;
	*ret_key = key;
	return true;
}

bool queue_shares_claim_excess(struct queue_shares *s)
{
	uint32_t n = excess_of(s);

	do {
		if (n == 0)
			return false;
	} while (!atomic_compare_exchange_weak_explicit(
		&s->_excess, &n, n - 1, memory_order_relaxed, memory_order_relaxed));
	return true;
}
