#include "data/middleware/compress/copies.h"

#include "base/list.h"
#include "base/mono.h"
#include "base/sparse.h"
#include "base/thread_cpu.h"
#include "base/thread_setup.h"
#include "data/middleware/compress/encoder.h"
#include "data/middleware/compress/sightings.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
	SLOT_BITS = 13,
	MEMORY_SHARE = 16,
	BYTES_MAX = 128 << 20,
	OVERHEAD_BYTES = 4096, /* charged for each copy, which also keeps the slots' lists short */
	UNUSED_MS = 24 * 3600 * 1000,
	/* After this many late responses in a row, only one in LATE_SAMPLE is compared. */
	LATE_MAX = 3,
	LATE_SAMPLE = 32,
	CPU_SHARE = 10,
	ZSTD_BLOCK = 32768,  /* its own blocks of 128 KiB would each take 40 ms without a pause */
	RECORDING_MS = 5000, /* a slower client leaves the recording to the next response */
	SLICE_US = 2000,     /* of CPU time between two pauses */
};

struct copy {
	struct copy *next; /* in its slot */
	struct list by_use, waiting;
	uint64_t key;
	size_t length, packed_length, charge;
	uint8_t *packed; /* NULL: not compressed yet */
	struct mono used_at;
	enum http_encoding encoding;
	unsigned n_users; /* visits and the thread */
	unsigned n_late;
	bool is_recorded, is_dropped;
	uint8_t plain[];
};

struct slot {
	struct sighting sighting;
	struct copy *copies;
};

/* The lock guards everything but the bytes of the copies, which do not change while they are shared. */
struct copies {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct slot *slots;
	struct list by_use;  /* least recently used first */
	struct list waiting; /* for the thread */
	size_t bytes;	     /* includes dropped copies that are still in use */
	size_t unfinished_bytes;
	pthread_t thread;
	bool has_thread, is_stopping;
	uint64_t paid_us; /* the thread's CPU time at its last pause */
};

/* --- the table; the caller holds the lock --- */

static struct slot *slot_of(const struct copies *all, uint64_t key)
{
	return &all->slots[key >> (64 - SLOT_BITS)];
}

static struct copy *least_used(const struct copies *all)
{
	return list_is_empty(&all->by_use) ? NULL
					   : container_of(all->by_use.next, struct copy, by_use);
}

static void release(struct copies *all, struct copy *c)
{
	if (--c->n_users > 0 || !c->is_dropped)
		return;
	all->bytes -= c->charge;
	if (!c->packed)
		all->unfinished_bytes -= c->charge;
	sparse_free(c->packed, c->packed_length);
	sparse_free(c, sizeof(*c) + c->length);
}

/* The copy must have a user, whose release frees it. */
static void drop(struct copies *all, struct copy *c)
{
	struct copy **link = &slot_of(all, c->key)->copies;

	if (c->is_dropped)
		return;
	while (*link != c)
		link = &(*link)->next;
	*link = c->next;
	list_del(&c->by_use);
	list_del(&c->waiting);
	c->is_dropped = true;
}

/* Returns false if the store is empty. */
static bool drop_least_used(struct copies *all)
{
	struct copy *c = least_used(all);

	if (!c)
		return false;
	c->n_users++;
	drop(all, c);
	release(all, c);
	return true;
}

static void touch(struct copies *all, struct copy *c)
{
	list_del(&c->by_use);
	list_add_tail(&all->by_use, &c->by_use);
	c->used_at = mono_now();
}

/* The room for a body that does not compress at all. */
static size_t packed_max(size_t length)
{
	return length + length / 128 + 1024;
}

/* Bodies that await compression get half of the store. More would displace each other before their turn. */
static struct copy *add(struct copies *all, const struct copy_visit *v, uint64_t memory_limit)
{
	size_t budget = (size_t)MIN(memory_limit / MEMORY_SHARE, BYTES_MAX);
	size_t charge = OVERHEAD_BYTES + v->length + packed_max(v->length);
	struct slot *slot = slot_of(all, v->key);
	struct copy *c;

	if (all->unfinished_bytes >= budget / 2 || charge > budget / 2)
		return NULL;
	while (all->bytes + charge > budget)
		if (!drop_least_used(all))
			return NULL;
	c = malloc(sizeof(*c) + v->length);
	if (!c)
		return NULL;
	*c = (struct copy){.next = slot->copies,
		.key = v->key,
		.length = v->length,
		.charge = charge,
		.encoding = v->encoding};
	list_init(&c->by_use);
	list_init(&c->waiting);
	slot->copies = c;
	all->bytes += charge;
	all->unfinished_bytes += charge;
	return c;
}

/* --- the thread --- */

/* Waits until the deadline, or until `changed` is signalled. The caller holds the lock. */
static void wait_until(struct copies *all, struct mono deadline)
{
	const struct timespec t = {.tv_sec = (time_t)(deadline.us / 1000000),
		.tv_nsec = (long)(deadline.us % 1000000 * 1000)};

	pthread_cond_timedwait(&all->changed, &all->lock, &t);
}

/* Pauses to keep the thread within its share of a CPU. Returns whether the copy is still wanted. */
static bool pace(struct copies *all, const struct copy *c)
{
	uint64_t spent_us = thread_cpu_us() - all->paid_us;
	struct mono until = {mono_now().us + spent_us * (CPU_SHARE - 1)};
	bool is_wanted;

	if (spent_us < SLICE_US)
		return true;
	all->paid_us += spent_us;
	pthread_mutex_lock(&all->lock);
	while (!all->is_stopping && !mono_reached(mono_now(), until))
		wait_until(all, until);
	is_wanted = !all->is_stopping && !c->is_dropped;
	pthread_mutex_unlock(&all->lock);
	return is_wanted;
}

static enum encoder_mode mode_after(const struct copy *c, size_t at)
{
	if (at == c->length)
		return ENCODER_FINISH;
	return c->encoding == HTTP_ENCODING_ZSTD && at % ZSTD_BLOCK == 0 ? ENCODER_FLUSH
									 : ENCODER_CONTINUE;
}

/* Returns the length of the compressed body, or 0 on failure. */
static size_t encode(struct copies *all, const struct copy *c, struct encoder *e, uint8_t *out)
{
	size_t total = 0, n;

	for (size_t at = 0; at < c->length; total += n) {
		n = MIN(c->length - at, ENCODER_INPUT_MAX);
		memcpy(encoder_input(e), c->plain + at, n);
		at += n;
		encoder_submit(e, n, mode_after(c, at));
		if (encoder_run(e, out + total, packed_max(c->length) - total, &n) !=
				ENCODER_DONE ||
			!pace(all, c))
			return 0;
	}
	return total;
}

/* Returns the compressed body, or NULL. The encoder is large, and so is not kept. */
static uint8_t *pack(struct copies *all, const struct copy *c, size_t *ret_length)
{
	struct encoder_pool *pool = encoder_pool_new();
	struct encoder *e =
		pool ? encoder_take(pool, c->encoding, ENCODER_BEST_LEVEL, c->length) : NULL;
	uint8_t *out = malloc(packed_max(c->length)), *packed;

	*ret_length = e && out ? encode(all, c, e, out) : 0;
	if (e)
		encoder_put(pool, e);
	if (pool)
		encoder_pool_free(pool);
	packed = *ret_length > 0 ? realloc(out, *ret_length) : NULL;
	if (!packed)
		free(out);
	/* The C library would keep the pages that zstd has just freed, so they are taken and given to the system. */
	if (c->encoding == HTTP_ENCODING_ZSTD && (out = malloc(ENCODER_BEST_BYTES_MAX)) != NULL)
		sparse_free(out, ENCODER_BEST_BYTES_MAX);
	return packed;
}

/* The caller holds the lock, which is released during the work. */
static void finish_next(struct copies *all)
{
	struct copy *c = container_of(all->waiting.next, struct copy, waiting);
	uint8_t *packed;
	size_t length;

	list_del(&c->waiting);
	c->n_users++;
	pthread_mutex_unlock(&all->lock);
	packed = pack(all, c, &length);
	pthread_mutex_lock(&all->lock);
	if (packed) {
		size_t saved = packed_max(c->length) - length;

		all->unfinished_bytes -= c->charge;
		all->bytes -= saved;
		c->charge -= saved;
		c->packed = packed;
		c->packed_length = length;
	} else {
		drop(all, c);
	}
	release(all, c);
}

static void *run(void *arg)
{
	struct copies *all = arg;

	pthread_mutex_lock(&all->lock);
	while (!all->is_stopping) {
		const struct copy *oldest = least_used(all);

		if (!list_is_empty(&all->waiting))
			finish_next(all);
		else if (!oldest)
			pthread_cond_wait(&all->changed, &all->lock);
		else if (mono_reached(mono_now(), mono_add_ms(oldest->used_at, UNUSED_MS)))
			drop_least_used(all);
		else
			wait_until(all, mono_add_ms(oldest->used_at, UNUSED_MS));
	}
	pthread_mutex_unlock(&all->lock);
	return NULL;
}

/* Gives a recorded body to the thread. If that cannot start, the key is tried again as if its body had changed. */
static void enqueue(struct copies *all, struct copy *c)
{
	if (!all->has_thread)
		all->has_thread = thread_start_named(&all->thread, "compressor", run, all) == 0;
	if (!all->has_thread) {
		sighting_changed(&slot_of(all, c->key)->sighting, c->key);
		return;
	}
	c->is_recorded = true;
	list_add_tail(&all->waiting, &c->waiting);
	pthread_cond_signal(&all->changed);
}

/* --- responses --- */

static struct copy *find(const struct slot *slot, const struct copy_visit *v)
{
	struct copy *c = slot->copies;

	while (c && (c->key != v->key || c->length != v->length || c->encoding != v->encoding))
		c = c->next;
	return c;
}

static bool is_worth_a_wait(struct copy *c)
{
	return c->n_late < LATE_MAX || ++c->n_late % LATE_SAMPLE == 0;
}

void copies_begin(struct copies *all, struct copy_visit *v, uint64_t memory_limit)
{
	struct slot *slot = slot_of(all, v->key);
	enum sighting_step step = SIGHTING_IGNORE;
	struct copy *c;

	pthread_mutex_lock(&all->lock);
	c = find(slot, v);
	if (c && !c->is_recorded &&
		mono_reached(mono_now(), mono_add_ms(c->used_at, RECORDING_MS))) {
		drop(all, c);
		c = NULL;
	}
	if (!c)
		step = sighting_note(&slot->sighting, v->key);
	if (c && c->packed && is_worth_a_wait(c))
		v->task = COPY_COMPARE;
	else if (step == SIGHTING_CHECKSUM)
		v->task = COPY_CHECKSUM;
	else if (step == SIGHTING_RECORD && (c = add(all, v, memory_limit)) != NULL)
		v->task = COPY_RECORD;
	if (c && (c->is_recorded || v->task == COPY_RECORD))
		touch(all, c);
	if (c && v->task != COPY_NOTHING) {
		c->n_users++;
		v->_copy = c;
		v->plain = c->plain;
		v->packed = span_of(c->packed, c->packed_length);
	}
	pthread_mutex_unlock(&all->lock);
}

static void end_comparison(struct copies *all, struct copy *c, enum copy_outcome outcome)
{
	if (outcome == COPY_WHOLE) {
		c->n_late = 0;
	} else if (outcome == COPY_LATE && c->n_late < LATE_MAX) {
		c->n_late++;
	} else if (outcome == COPY_DIFFERS && !c->is_dropped) {
		sighting_changed(&slot_of(all, c->key)->sighting, c->key);
		drop(all, c);
	}
}

void copies_end(struct copies *all, struct copy_visit *v)
{
	struct copy *c = v->_copy;

	if (v->task == COPY_NOTHING)
		return;
	pthread_mutex_lock(&all->lock);
	if (v->task == COPY_COMPARE) {
		end_comparison(all, c, v->outcome);
	} else {
		bool repeats =
			v->outcome == COPY_WHOLE &&
			sighting_repeats(&slot_of(all, v->key)->sighting, v->key, v->checksum);

		if (c && repeats && !c->is_dropped)
			enqueue(all, c);
		if (c && !c->is_recorded)
			drop(all, c);
	}
	if (c)
		release(all, c);
	pthread_mutex_unlock(&all->lock);
	v->task = COPY_NOTHING;
	v->_copy = NULL;
}

/* --- the store --- */

struct copies *copies_new(void)
{
	struct copies *all = calloc(1, sizeof(*all));
	pthread_condattr_t attributes;

	if (all)
		all->slots = sparse_new(1u << SLOT_BITS, sizeof(*all->slots));
	if (!all || !all->slots) {
		free(all);
		return NULL;
	}
	list_init(&all->by_use);
	list_init(&all->waiting);
	pthread_mutex_init(&all->lock, NULL);
	pthread_condattr_init(&attributes);
	pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
	pthread_cond_init(&all->changed, &attributes);
	pthread_condattr_destroy(&attributes);
	return all;
}

void copies_clear(struct copies *all)
{
	if (!all)
		return;
	pthread_mutex_lock(&all->lock);
	while (drop_least_used(all))
		continue;
	pthread_mutex_unlock(&all->lock);
}

void copies_free(struct copies *all)
{
	if (!all)
		return;
	pthread_mutex_lock(&all->lock);
	all->is_stopping = true;
	pthread_cond_signal(&all->changed);
	pthread_mutex_unlock(&all->lock);
	if (all->has_thread)
		pthread_join(all->thread, NULL);
	copies_clear(all);
	pthread_cond_destroy(&all->changed);
	pthread_mutex_destroy(&all->lock);
	free(all->slots);
	free(all);
}
