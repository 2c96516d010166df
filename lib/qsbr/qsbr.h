/*
 * Publishes a pointer to reader threads without locks, by quiescent-state based reclamation
 * (McKenney and Slingwine 1998). A reader holds the pointer only during one loop iteration, and
 * announces the current generation between iterations. A replaced object is released once every
 * reader has announced a later generation. The writer never blocks.
 *
 *         writer: qsbr_publish(q, snapshot); … periodically: qsbr_reclaim(q);
 *         reader: qsbr_online(q, me); for (;;) { run_loop_once(); qsbr_quiescent(q, me); }
 *                 … in callbacks: const struct snapshot *s = qsbr_read(q);
 */
#ifndef QSBR_QSBR_H
#define QSBR_QSBR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct qsbr;

/* Readers are numbered 0 … n_readers-1 and start offline. `release` frees one object, on the
 * writer's thread. Returns owned, NULL when out of memory. */
struct qsbr *qsbr_new(size_t n_readers, void (*release)(void *object));
/* releases all objects; readers must have stopped; NULL is allowed */
void qsbr_free(struct qsbr *q);

/* Takes ownership of `object` and retires the current one. Fails if out of memory. Writer only. */
bool qsbr_publish(struct qsbr *q, void *object) __attribute__((warn_unused_result));

/* Releases the objects that no reader can hold, and returns how many remain. Writer only. */
size_t qsbr_reclaim(struct qsbr *q);

/* Returns the current object, or NULL if none was published. For online readers and the writer. */
void *qsbr_read(const struct qsbr *q);

/* Returns the number of objects published so far. Any thread. */
uint64_t qsbr_generation(const struct qsbr *q);

/*
 * Called by each reader for itself. Quiescent: it holds no pointer that it read earlier. Offline:
 * it also reads nothing until it is online again, so reclamation does not wait for it.
 */
void qsbr_quiescent(struct qsbr *q, size_t reader);
void qsbr_online(struct qsbr *q, size_t reader);
void qsbr_offline(struct qsbr *q, size_t reader);

#endif
