/* Shares the connection slots of a full backend between workers. Otherwise a worker that frees a
 * slot could always refill it and starve the others. Workers with queued clients take turns.
 * Taking a slot passes the turn on, but the worker may take more until its loop iteration ends.
 * An unused turn expires after 100 ms, unless it is renewed. The queue is lock-free, so a race may
 * let one client go early. Workers beyond the first 64 do not wait for turns.
 *
 * `backend` is a backend's slot, or load_server_queue() for the turns at a single server. */
#ifndef RUNTIME_FAIR_QUEUE_H
#define RUNTIME_FAIR_QUEUE_H

#include "base/mono.h"

#include <stdbool.h>
#include <stdint.h>

struct mailbox;
struct fair_queue;

/* Returns NULL if out of memory. fair_queue_free() accepts NULL. */
struct fair_queue *fair_queue_new(uint32_t n_backends);
void fair_queue_free(struct fair_queue *p);

/* Registers the mailbox that wakes a worker. Call it before the workers start. */
void fair_queue_join(struct fair_queue *p, unsigned worker, struct mailbox *mailbox);

/* Records whether a worker has clients queued for any server of the backend. */
void fair_queue_wait(
	struct fair_queue *p, uint32_t backend, unsigned worker, bool waits, struct mono now);

/* Extends the worker's turn, if it has one, because it found no free slot. From then on, only
 * fair_queue_freed() wakes it. */
void fair_queue_renew(struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now);

/* Tests whether another worker has the turn, and wakes it if so. */
bool fair_queue_is_others_turn(
	struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now);

/* Tests whether this worker has already gone ahead of the current turn. Clients that need one
 * particular server may do so once per turn, and must then wait. */
bool fair_queue_has_cut_in(
	struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now);

/* Records that the worker took a slot, and passes the turn on. */
void fair_queue_taken(struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now);

/* Records a free slot, and wakes the worker that has the turn. */
void fair_queue_freed(struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now);

/* Tests whether the worker was woken since the previous call. */
bool fair_queue_called(struct fair_queue *p, unsigned worker);

#endif
