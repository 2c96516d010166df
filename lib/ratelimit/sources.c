#include "ratelimit/sources.h"

#include "base/bug.h"
#include "base/sparse.h"
#include "base/wire.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>

/*
 * A set-associative table. The hash selects a set of two cache lines, and the source (client)
 * occupies any of its seven slots. A slot has two words:
 *
 *         word   tag (32 bits of the hash) | generation (12) | open connections (20)
 *         full   time when the token bucket is full again, µs (52 bits) | generation (12)
 *
 * Tag and count change in one compare-and-swap (CAS). A slot can therefore be emptied only at count
 * 0, and a connection is counted only while the slot has its tag. `full` is used only with a count
 * above 0, so the slot cannot be reassigned meanwhile. Emptying a slot increments its generation,
 * and a `full` of another generation means a full bucket, so an insertion needs no second write. If
 * the generation wraps, a stale `full` is already in the past.
 *
 * A source must never have two slots. Each set therefore has a `pending` word with the one
 * insertion in progress (tag, slot, generation) and a sequence number:
 *
 *         1. Read `pending`. If an insertion is in progress, finish it and start again.
 *         2. Look for the tag. If it is found, count the connection there.
 *         3. Find an empty slot, or empty one whose count is 0.
 *         4. CAS `pending` from the value of step 1 to this insertion. Success proves that no other
 *            insertion intervened, so the tag is still absent and the slot still empty.
 *         5. CAS the slot from (0, generation) to (tag, generation). Clear `pending` and increment
 *            its sequence number.
 *
 * Any thread may perform step 5, so none waits for a preempted one. A late CAS is harmless, because
 * the slot's next empty value has a new generation. Only if 4096 generations or 131072 insertions
 * of one set pass during one preemption can a source be counted in two slots, until one is idle.
 *
 * Two sources with the same set and tag share a slot. With 65536 live sources, the chance of any
 * such pair is about 1 in 65000.
 */

enum {
	WAYS = 7,
	COUNT_BITS = 20,
	GENERATION_BITS = 12,
	TAG_SHIFT = COUNT_BITS + GENERATION_BITS,
	COUNT_MAX = (1 << COUNT_BITS) - 1,
	GENERATION_MASK = (1 << GENERATION_BITS) - 1,
	PENDING_SLOT_BITS = 3,
	PENDING_SLOT_MASK = (1 << PENDING_SLOT_BITS) - 1,
	PENDING_TARGET_BITS = PENDING_SLOT_BITS + GENERATION_BITS,
	TRIES = 64,
	CLOCK_SLACK_US = 60 * 1000 * 1000, /* far above any clock difference between threads */
};

struct slot {
	_Atomic uint64_t word;
	_Atomic uint64_t full;
};

/* Written by all threads, by compare-and-swap only. */
struct set {
	/* tag (32; 0: no insertion) | sequence (17) | generation (12) | slot (3) */
	_Alignas(64) _Atomic uint64_t pending;
	struct slot slots[WAYS];
};

struct sources {
	size_t mask; /* sets - 1 */
	struct set *sets;
};

static uint32_t tag_of(uint64_t word)
{
	return (uint32_t)(word >> TAG_SHIFT);
}

static uint32_t count_of(uint64_t word)
{
	return (uint32_t)(word & COUNT_MAX);
}

static uint64_t generation_of(uint64_t word)
{
	return word >> COUNT_BITS & GENERATION_MASK;
}

static uint64_t word_of(uint32_t tag, uint64_t generation, uint32_t count)
{
	return (uint64_t)tag << TAG_SHIFT | (generation & GENERATION_MASK) << COUNT_BITS | count;
}

static uint64_t load(const _Atomic uint64_t *a)
{
	return atomic_load_explicit(a, memory_order_acquire);
}

static bool swap(_Atomic uint64_t *a, uint64_t from, uint64_t to)
{
	return atomic_compare_exchange_strong(a, &from, to);
}

/* The upper half of the hash is the tag, the lower picks the set. */
static uint32_t hash_tag(uint64_t hash)
{
	uint32_t tag = (uint32_t)(hash >> 32);

	return tag > 0 ? tag : 1;
}

static struct set *hash_set(const struct sources *s, uint64_t hash)
{
	return &s->sets[hash & s->mask];
}

struct sources *sources_new(size_t max_sources)
{
	struct sources *s = malloc(sizeof(*s));
	size_t sets = 1;

	if (!s || max_sources > SIZE_MAX / 1024)
		goto fail;
	while (sets * WAYS < 2 * max_sources)
		sets *= 2;
	s->mask = sets - 1;
	s->sets = sparse_new(sets, sizeof(*s->sets));
	if (!s->sets)
		goto fail;
	return s;
fail:
	free(s);
	return NULL;
}

void sources_free(struct sources *s)
{
	if (!s)
		return;
	free(s->sets);
	free(s);
}

static struct slot *find(struct set *set, uint32_t tag)
{
	for (int i = 0; i < WAYS; i++)
		if (tag_of(load(&set->slots[i].word)) == tag)
			return &set->slots[i];
	return NULL;
}

/* Completes the insertion that was read from `pending` (step 5 above). */
static void finish_insert(struct set *set, uint64_t pending)
{
	struct slot *slot = &set->slots[pending & PENDING_SLOT_MASK];
	uint64_t generation = pending >> PENDING_SLOT_BITS & GENERATION_MASK;
	uint32_t sequence = (uint32_t)pending >> PENDING_TARGET_BITS;

	swap(&slot->word, word_of(0, generation, 0),
		word_of((uint32_t)(pending >> 32), generation, 0));
	swap(&set->pending, pending, (sequence + 1) << PENDING_TARGET_BITS);
}

/* Returns when the bucket is full again, or 0 if `full` is from an earlier generation. */
static uint64_t full_at(uint64_t word, uint64_t full)
{
	return (full & GENERATION_MASK) == generation_of(word) ? full >> GENERATION_BITS : 0;
}

static uint32_t pending_target(uint64_t empty_word, uint32_t slot)
{
	return (uint32_t)generation_of(empty_word) << PENDING_SLOT_BITS | slot;
}

enum room { ROOM_FOUND, ROOM_NONE, ROOM_RACED };

/*
 * Finds a slot (step 3) and returns its generation and index in *ret_target. It takes an empty slot,
 * or else evicts the idle source with the fullest bucket, which loses the least state.
 */
static enum room make_room(struct set *set, uint32_t *ret_target)
{
	uint64_t oldest = UINT64_MAX, victim_word = 0, emptied;
	uint32_t victim = WAYS;

	for (uint32_t i = 0; i < WAYS; i++) {
		uint64_t word = load(&set->slots[i].word);
		uint64_t full = full_at(word, load(&set->slots[i].full));

		if (tag_of(word) == 0) {
			*ret_target = pending_target(word, i);
			return ROOM_FOUND;
		}
		if (count_of(word) == 0 && full < oldest) {
			oldest = full;
			victim_word = word;
			victim = i;
		}
	}
	if (victim == WAYS)
		return ROOM_NONE;
	emptied = word_of(0, generation_of(victim_word) + 1, 0);
	if (!swap(&set->slots[victim].word, victim_word, emptied))
		return ROOM_RACED;
	*ret_target = pending_target(emptied, victim);
	return ROOM_FOUND;
}

static bool insert(struct set *set, uint64_t pending, uint32_t tag)
{
	uint32_t target;
	enum room room = make_room(set, &target);

	if (room == ROOM_FOUND) {
		uint64_t insertion = (uint64_t)tag << 32 | pending | target;

		if (swap(&set->pending, pending, insertion))
			finish_insert(set, insertion);
	}
	return room != ROOM_NONE;
}

/* Finds or inserts a source (steps 1 to 5), or returns NULL. The slot is not pinned yet. */
static struct slot *find_or_insert(struct set *set, uint32_t tag)
{
	for (int tries = 0; tries < TRIES; tries++) {
		uint64_t pending = load(&set->pending);
		struct slot *slot;

		if (pending >> 32 != 0) {
			finish_insert(set, pending);
			continue;
		}
		slot = find(set, tag);
		if (slot)
			return slot;
		if (!insert(set, pending, tag))
			return NULL;
	}
	return NULL;
}

/* Increments the source's connection count, which pins its slot until uncount(). */
static enum sources_verdict count_in(
	struct set *set, uint32_t tag, uint32_t max, struct slot **ret_slot)
{
	for (int tries = 0; tries < TRIES; tries++) {
		struct slot *slot = find_or_insert(set, tag);
		uint64_t word;

		if (!slot)
			return SOURCES_OK_UNTRACKED;
		word = load(&slot->word);
		while (tag_of(word) == tag) {
			if (max > 0 && count_of(word) >= max)
				return SOURCES_TOO_MANY;
			if (count_of(word) == COUNT_MAX)
				return SOURCES_OK_UNTRACKED;
			*ret_slot = slot;
			if (atomic_compare_exchange_weak(&slot->word, &word, word + 1))
				return SOURCES_OK;
		}
	}
	return SOURCES_OK_UNTRACKED;
}

/* Decrements the count. A plain subtraction is safe, because a counted slot is never reassigned. */
static void uncount(struct slot *slot)
{
	uint64_t before = atomic_fetch_sub(&slot->word, 1);

	BUG_ON(count_of(before) == 0);
}

/* Returns the time to refill one token, rounded to whole microseconds. */
static uint64_t interval_of(const struct sources_limit *limit)
{
	uint64_t rounded = (limit->per_us + limit->count / 2) / limit->count;

	return rounded > 0 ? rounded : 1;
}

/* Returns the time to refill the whole bucket, capped at 71 years to avoid an overflow. */
static uint64_t size_of(const struct sources_limit *limit, uint64_t interval)
{
	uint64_t most = (uint64_t)1 << (64 - GENERATION_BITS - 1);
	uint32_t burst = limit->burst > 0 ? limit->burst : limit->count;
	unsigned __int128 size = (unsigned __int128)burst * interval;

	return size < most ? (uint64_t)size : most;
}

/*
 * Takes one token from a pinned slot, by the generic cell rate algorithm (ITU-T I.371). It needs no
 * refill step: a full bucket is just a time in the past.
 */
static enum sources_verdict take_token(struct slot *slot, struct mono now,
	const struct sources_limit *limit, uint64_t *ret_wait_us)
{
	uint64_t interval = interval_of(limit), size = size_of(limit, interval);
	uint64_t word = load(&slot->word), full = load(&slot->full), next;

	do {
		uint64_t at = full_at(word, full), from = at > now.us ? at : now.us;

		if (from - now.us >
			2 * size + CLOCK_SLACK_US) /* set under an earlier, longer limit */
			from = now.us;
		next = from + interval;
		if (next - now.us > size) {
			*ret_wait_us = next - now.us - size;
			return SOURCES_TOO_FAST;
		}
	} while (!atomic_compare_exchange_weak(
		&slot->full, &full, next << GENERATION_BITS | generation_of(word)));
	return SOURCES_OK;
}

enum sources_verdict sources_enter(
	struct sources *s, uint64_t hash, struct mono now, const struct sources_limit *limit)
{
	struct slot *slot;
	enum sources_verdict v =
		count_in(hash_set(s, hash), hash_tag(hash), limit->max_connections, &slot);
	uint64_t wait_us;

	if (v != SOURCES_OK || limit->count == 0)
		return v;
	v = take_token(slot, now, limit, &wait_us);
	if (v != SOURCES_OK)
		uncount(slot);
	return v;
}

void sources_leave(struct sources *s, uint64_t hash)
{
	struct slot *slot = find(hash_set(s, hash), hash_tag(hash));

	BUG_ON(!slot);
	uncount(slot);
}

enum sources_verdict sources_take(struct sources *s, uint64_t hash, struct mono now,
	const struct sources_limit *limit, uint64_t *ret_wait_us)
{
	struct slot *slot;
	enum sources_verdict v;

	if (limit->count == 0)
		return SOURCES_OK;
	v = count_in(hash_set(s, hash), hash_tag(hash), 0, &slot);
	if (v != SOURCES_OK)
		return v;
	v = take_token(slot, now, limit, ret_wait_us);
	uncount(slot);
	return v;
}

/* Takes n tokens like take_token(), but lets the bucket go into debt. */
static void charge(
	struct slot *slot, struct mono now, const struct sources_limit *limit, uint32_t n)
{
	uint64_t interval = interval_of(limit), most = now.us + 2 * size_of(limit, interval);
	uint64_t word = load(&slot->word), full = load(&slot->full), next;

	do {
		uint64_t at = full_at(word, full), from = at > now.us ? at : now.us;

		next = from >= most || n > (most - from) / interval ? most : from + n * interval;
		if (next < at)
			return;
	} while (!atomic_compare_exchange_weak(
		&slot->full, &full, next << GENERATION_BITS | generation_of(word)));
}

void sources_charge(struct sources *s, uint64_t hash, struct mono now,
	const struct sources_limit *limit, uint32_t n)
{
	struct slot *slot;

	if (limit->count == 0 ||
		count_in(hash_set(s, hash), hash_tag(hash), 0, &slot) != SOURCES_OK)
		return;
	charge(slot, now, limit, n);
	uncount(slot);
}

/*
 * Upgrade handoff format: a u32 mask of the set index, then for each bucket a u64 of tag and set,
 * and a u64 of the time when it is full.
 */

uint8_t *sources_save(const struct sources *s, struct mono now, size_t *ret_n)
{
	size_t size = 4 + (s->mask + 1) * WAYS * 16;
	uint8_t *bytes = malloc(size);
	struct wire_writer w;

	if (!bytes)
		return NULL;
	w = wire_write(bytes, size);
	wire_put_u32(&w, (uint32_t)s->mask);
	for (size_t i = 0; i < (s->mask + 1) * WAYS; i++) {
		const struct slot *slot = &s->sets[i / WAYS].slots[i % WAYS];
		uint64_t word = load(&slot->word), at = full_at(word, load(&slot->full));

		if (tag_of(word) == 0 || at <= now.us)
			continue;
		wire_put_u64(&w, (uint64_t)tag_of(word) << 32 | i / WAYS);
		wire_put_u64(&w, at);
	}
	*ret_n = wire_written(&w);
	return bytes;
}

static void restore_bucket(struct set *set, uint32_t tag, uint64_t at)
{
	struct slot *slot;
	uint64_t word, full;

	if (count_in(set, tag, 0, &slot) != SOURCES_OK)
		return;
	word = load(&slot->word);
	do
		full = load(&slot->full);
	while (full_at(word, full) < at &&
		!swap(&slot->full, full, at << GENERATION_BITS | generation_of(word)));
	uncount(slot);
}

/* A larger table uses bits of the hash that were not saved, so each possible set gets the bucket. */
void sources_restore(struct sources *s, struct span saved)
{
	struct wire_reader r = wire_read(saved);
	size_t saved_sets = (size_t)wire_u32(&r) + 1;

	while (wire_left(&r) >= 16) {
		uint64_t hash = wire_u64(&r), at = wire_u64(&r);

		for (size_t i = hash & s->mask; i <= s->mask; i += saved_sets)
			restore_bucket(&s->sets[i], hash_tag(hash), at);
	}
}
