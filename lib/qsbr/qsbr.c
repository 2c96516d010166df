#include "qsbr/qsbr.h"

#include "base/array.h"
#include "base/bug.h"

#include <stdatomic.h>
#include <stdlib.h>

/*
 * The writer stores the object, then the generation (release). A reader that announces generation g
 * has loaded g (acquire), so from then on it sees g's object or a later one. Its announcement
 * (release) follows its last use of older objects. Once the writer sees all announcements (acquire)
 * at g or later, no reader holds an object retired by g.
 *
 * Coming online has a store-then-load race: the reader stores its announcement and loads the
 * generation, while the writer does the reverse. All four accesses are sequentially consistent, so
 * either the writer sees the reader online, or the reader sees the new object.
 */

#define OFFLINE UINT64_MAX

struct reader {
	_Alignas(64) _Atomic uint64_t announced; /* written by this reader, read by the writer */
};

struct retired {
	void *object;
	uint64_t generation; /* the generation that replaced the object */
};

struct qsbr {
	/* Written by the writer, read by all readers. */
	_Atomic(void *) object;
	_Atomic uint64_t generation;

	struct reader *readers;
	size_t n_readers;

	/* Private to the writer. Retired objects are listed oldest first. */
	void (*release)(void *object);
	struct retired *retired;
	size_t n_retired, room;
};

struct qsbr *qsbr_new(size_t n_readers, void (*release)(void *object))
{
	struct qsbr *q = calloc(1, sizeof(*q));
	size_t n = n_readers > 0 ? n_readers : 1;

	if (!q)
		return NULL;
	q->release = release;
	q->n_readers = n_readers;
	q->readers = aligned_alloc(_Alignof(struct reader), n * sizeof(*q->readers));
	if (!q->readers) {
		free(q);
		return NULL;
	}
	for (size_t i = 0; i < n_readers; i++)
		atomic_init(&q->readers[i].announced, OFFLINE);
	return q;
}

void qsbr_free(struct qsbr *q)
{
	if (!q)
		return;
	for (size_t i = 0; i < q->n_retired; i++)
		q->release(q->retired[i].object);
	if (qsbr_read(q))
		q->release(qsbr_read(q));
	free(q->retired);
	free(q->readers);
	free(q);
}

bool qsbr_publish(struct qsbr *q, void *object)
{
	void *old = qsbr_read(q);
	uint64_t next = qsbr_generation(q) + 1;

	if (!ARRAY_RESERVE(q->retired, q->room, q->n_retired + 1))
		return false;
	atomic_store_explicit(&q->object, object, memory_order_release);
	atomic_store(&q->generation, next);
	if (old)
		q->retired[q->n_retired++] = (struct retired){old, next};
	return true;
}

/* Returns the oldest generation that an online reader announced, or UINT64_MAX if none is. */
static uint64_t slowest(const struct qsbr *q)
{
	uint64_t least = UINT64_MAX;

	for (size_t i = 0; i < q->n_readers; i++) {
		uint64_t announced = atomic_load(&q->readers[i].announced);

		if (announced < least)
			least = announced;
	}
	return least;
}

size_t qsbr_reclaim(struct qsbr *q)
{
	uint64_t passed;
	size_t done = 0;

	if (q->n_retired == 0)
		return 0;
	passed = slowest(q);
	while (done < q->n_retired && q->retired[done].generation <= passed)
		q->release(q->retired[done++].object);
	q->n_retired -= done;
	for (size_t i = 0; i < q->n_retired; i++)
		q->retired[i] = q->retired[i + done];
	return q->n_retired;
}

void *qsbr_read(const struct qsbr *q)
{
	return atomic_load_explicit(&q->object, memory_order_acquire);
}

uint64_t qsbr_generation(const struct qsbr *q)
{
	return atomic_load(&q->generation);
}

void qsbr_quiescent(struct qsbr *q, size_t reader)
{
	BUG_ON(reader >= q->n_readers);
	atomic_store_explicit(
		&q->readers[reader].announced, qsbr_generation(q), memory_order_release);
}

void qsbr_online(struct qsbr *q, size_t reader)
{
	BUG_ON(reader >= q->n_readers);
	atomic_store(&q->readers[reader].announced, qsbr_generation(q));
	/* Load the generation again, because only a load after the store above is safe. */
	qsbr_quiescent(q, reader);
}

void qsbr_offline(struct qsbr *q, size_t reader)
{
	BUG_ON(reader >= q->n_readers);
	atomic_store_explicit(&q->readers[reader].announced, OFFLINE, memory_order_release);
}
