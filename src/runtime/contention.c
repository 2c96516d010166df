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

/* The hash's low byte selects the entry, so the note has room for the demand in its place. */
_Static_assert(CONTENTION_NOTES == 256, "the index is one byte of the hash");
#define DEMAND_ONE (UINT64_C(1) << 32)
#define DEMAND_MASK (255 * DEMAND_ONE)

static uint64_t note_of(uint64_t key, struct mono now)
{
	return ((uint64_t)hash_of(key) << 32 & ~DEMAND_MASK) | second_of(now);
}

static bool is_recent(uint64_t note, uint64_t key, struct mono now, uint64_t within_ms)
{
	return note >> 40 == hash_of(key) >> 8 &&
	       (uint32_t)note + within_ms / 1000 >= second_of(now);
}

void contention_note(struct contention *c, uint64_t key, struct mono now)
{
	_Atomic uint64_t *entry = &c->_notes[hash_of(key) % CONTENTION_NOTES];
	uint64_t note = note_of(key, now);

	/* Most calls repeat a note, and a write would take the cache line from the other workers. */
	if (atomic_load_explicit(entry, memory_order_relaxed) != note)
		atomic_store_explicit(entry, note, memory_order_relaxed);
}

bool contention_is_recent(
	const struct contention *c, uint64_t key, struct mono now, uint64_t within_ms)
{
	return is_recent(atomic_load_explicit(
				 &c->_notes[hash_of(key) % CONTENTION_NOTES], memory_order_relaxed),
		key, now, within_ms);
}

void contention_add_demand(struct contention *c, uint64_t key, struct mono now, uint64_t within_ms)
{
	_Atomic uint64_t *entry = &c->_notes[hash_of(key) % CONTENTION_NOTES];
	uint64_t old = atomic_load_explicit(entry, memory_order_relaxed), note;

	do {
		uint64_t demand = is_recent(old, key, now, within_ms) ? old & DEMAND_MASK : 0;

		note = note_of(key, now) | (demand < DEMAND_MASK ? demand + DEMAND_ONE : demand);
	} while (note != old && !atomic_compare_exchange_weak(entry, &old, note));
}

bool contention_take_demand(struct contention *c, uint64_t key, struct mono now, uint64_t within_ms)
{
	_Atomic uint64_t *entry = &c->_notes[hash_of(key) % CONTENTION_NOTES];
	uint64_t note = atomic_load_explicit(entry, memory_order_relaxed);

	while (is_recent(note, key, now, within_ms) && note & DEMAND_MASK)
		if (atomic_compare_exchange_weak(entry, &note, note - DEMAND_ONE))
			return true;
	return false;
}
