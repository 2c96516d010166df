#include "runtime/contention.h"

/* Fibonacci hashing. The top bit tells a note from an unused entry. */
static uint32_t hash_of(uint64_t key)
{
	return (uint32_t)(key * UINT64_C(0x9e3779b97f4a7c15) >> 33) | 1u << 31;
}

static uint32_t second_of(struct mono t)
{
	return (uint32_t)(t.us / 1000000);
}

void contention_note(struct contention *c, uint64_t key, struct mono now)
{
	_Atomic uint64_t *entry = &c->_notes[hash_of(key) % CONTENTION_NOTES];
	uint64_t note = (uint64_t)hash_of(key) << 32 | second_of(now);

	/* Most calls repeat a note, and a write would take the cache line from the other workers. */
	if (atomic_load_explicit(entry, memory_order_relaxed) != note)
		atomic_store_explicit(entry, note, memory_order_relaxed);
}

bool contention_is_recent(
	const struct contention *c, uint64_t key, struct mono now, uint64_t within_ms)
{
	uint64_t note = atomic_load_explicit(
		&c->_notes[hash_of(key) % CONTENTION_NOTES], memory_order_relaxed);

	return note >> 32 == hash_of(key) && (uint32_t)note + within_ms / 1000 >= second_of(now);
}
