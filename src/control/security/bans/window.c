#include "control/security/bans/window.h"

#include "base/wire.h"

#include <stdlib.h>

enum { STEPS = 16, WAYS = 8, SETS = WINDOWS_KEYS / WAYS };

struct window {
	uint64_t key;  /* 0: free */
	uint64_t step; /* of the latest offense */
	uint32_t step_ms;
	bool has_local;
	uint16_t counts[STEPS]; /* by step, modulo STEPS */
};

struct windows {
	struct window sets[SETS][WAYS];
};

struct windows *windows_new(void)
{
	return calloc(1, sizeof(struct windows));
}

/* Drops the steps that have left the window, and returns the sum of the others. */
static uint32_t advance(struct window *e, struct mono now)
{
	uint64_t step = e->key ? now.us / 1000 / e->step_ms : 0;
	uint32_t sum = 0;

	for (unsigned i = 1; i <= STEPS && e->step + i <= step; i++)
		e->counts[(e->step + i) % STEPS] = 0;
	e->step = step;
	for (unsigned i = 0; i < STEPS; i++)
		sum += e->counts[i];
	e->has_local &= sum > 0;
	return sum;
}

static struct window *find(struct windows *w, uint64_t key)
{
	struct window *set = w->sets[key % SETS];

	for (unsigned i = 0; i < WAYS; i++)
		if (set[i].key == key)
			return &set[i];
	return NULL;
}

/* The key selects among equal counts, so that no entry is always the first to go. */
static struct window *weakest(struct windows *w, uint64_t key, struct mono now)
{
	struct window *set = w->sets[key % SETS], *found = set;
	uint32_t least = UINT32_MAX;

	for (unsigned i = 0; i < WAYS && least > 0; i++) {
		struct window *e = &set[(key / SETS + i) % WAYS];
		uint32_t sum = advance(e, now);

		if (sum < least) {
			least = sum;
			found = e;
		}
	}
	return found;
}

struct window_total windows_add(
	struct windows *w, uint64_t key, uint64_t window_ms, struct mono now, struct window_total n)
{
	struct window *e = find(w, key);
	uint16_t *count;
	uint32_t sum, room;

	if (!e) {
		e = weakest(w, key, now);
		*e = (struct window){.key = key, .step_ms = (uint32_t)(window_ms / STEPS)};
	}
	sum = advance(e, now);
	count = &e->counts[e->step % STEPS];
	room = UINT16_MAX - *count;
	if (n.offenses > room)
		n.offenses = room;
	*count = (uint16_t)(*count + n.offenses);
	e->has_local |= n.has_local;
	return (struct window_total){sum + n.offenses, e->has_local};
}

void windows_reset(struct windows *w, uint64_t key)
{
	struct window *e = find(w, key);

	if (e)
		*e = (struct window){0};
}

/* --- upgrade handoff: the members of each struct window in use, in network order --- */

enum { SAVED_BYTES = 8 + 8 + 4 + 1 + 2 * STEPS };

uint8_t *windows_save(const struct windows *w, size_t *ret_n)
{
	uint8_t *bytes = calloc(WINDOWS_KEYS, SAVED_BYTES);
	struct wire_writer out;

	if (!bytes)
		return NULL;
	out = wire_write(bytes, (size_t)WINDOWS_KEYS * SAVED_BYTES);
	for (size_t i = 0; i < WINDOWS_KEYS; i++) {
		const struct window *e = &w->sets[i / WAYS][i % WAYS];

		if (e->key == 0)
			continue;
		wire_put_u64(&out, e->key);
		wire_put_u64(&out, e->step);
		wire_put_u32(&out, e->step_ms);
		wire_put_u8(&out, e->has_local);
		for (unsigned k = 0; k < STEPS; k++)
			wire_put_u16(&out, e->counts[k]);
	}
	*ret_n = wire_written(&out);
	return bytes;
}

void windows_restore(struct windows *w, struct span saved, struct mono now)
{
	for (struct wire_reader in = wire_read(saved); wire_left(&in) >= SAVED_BYTES;) {
		struct window e = {.key = wire_u64(&in)}, *place = find(w, e.key);

		e.step = wire_u64(&in);
		e.step_ms = wire_u32(&in);
		e.has_local = wire_u8(&in) != 0;
		for (unsigned k = 0; k < STEPS; k++)
			e.counts[k] = wire_u16(&in);
		if (e.key != 0 && e.step_ms > 0)
			*(place ? place : weakest(w, e.key, now)) = e;
	}
}
