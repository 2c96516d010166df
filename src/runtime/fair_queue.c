#include "runtime/fair_queue.h"

#include "base/sparse.h"
#include "mailbox/mailbox.h"

#include <stdalign.h>
#include <stdatomic.h>
#include <stdlib.h>

/* A turn is one word. Its TURN_WORKER bits hold the worker's index plus 1, and its TURN_DEADLINE bits
 * a time in microseconds. The top byte is a serial number, which identifies it across renewals. */
#define TURN_DEADLINE UINT64_C(0x007fffffffffff80)
#define TURN_RENEWED (UINT64_C(1) << 55)

enum {
	WORKERS = 64,
	NO_WORKER = WORKERS,
	TURN_US = 100000,
	TURN_WORKER = 0x7f,
	TURN_SERIAL_SHIFT = 56,
};

struct queue_worker {
	alignas(64) _Atomic bool woken;
	struct mailbox *mailbox;
	/* Private to the worker: the backend and time of the last slot that it took in its own turn. */
	uint32_t backend;
	struct mono took;
	uint64_t skipped_turn; /* the last turn of another worker that it went ahead of */
};

struct fair_queue {
	struct queue_worker workers[WORKERS];
	_Atomic uint64_t *waiting; /* by backend slot: a bit for each worker */
	_Atomic uint64_t *turns;   /* by backend slot; 0: no worker has the turn */
};

struct fair_queue *fair_queue_new(uint32_t n_backends)
{
	struct fair_queue *p = aligned_alloc(alignof(struct fair_queue), sizeof(*p));

	if (!p)
		return NULL;
	*p = (struct fair_queue){
		.waiting = sparse_new(n_backends + 1, sizeof(*p->waiting)),
		.turns = sparse_new(n_backends + 1, sizeof(*p->turns)),
	};
	if (p->waiting && p->turns)
		return p;
	fair_queue_free(p);
	return NULL;
}

void fair_queue_free(struct fair_queue *p)
{
	if (!p)
		return;
	free(p->waiting);
	free(p->turns);
	free(p);
}

void fair_queue_join(struct fair_queue *p, unsigned worker, struct mailbox *mailbox)
{
	if (worker < WORKERS)
		p->workers[worker].mailbox = mailbox;
}

static uint64_t read_relaxed(const _Atomic uint64_t *a)
{
	return atomic_load_explicit(a, memory_order_relaxed);
}

/* Returns the worker that has the turn, or NO_WORKER if there is none or the turn has expired. */
static unsigned owner_of(uint64_t turn, struct mono now)
{
	return (turn & TURN_DEADLINE) > now.us ? (unsigned)(turn & TURN_WORKER) - 1 : NO_WORKER;
}

static uint64_t identity_of(uint64_t turn)
{
	return turn & ~(TURN_DEADLINE | TURN_RENEWED);
}

static uint64_t deadline_from(struct mono now)
{
	return (now.us + TURN_US) & TURN_DEADLINE;
}

/* Returns the next waiting worker after `worker` in round-robin order. `worker` itself comes last. */
static unsigned next_of(uint64_t waiting, unsigned worker)
{
	unsigned shift = (worker + 1) % WORKERS;
	uint64_t rotated = shift ? waiting >> shift | waiting << (WORKERS - shift) : waiting;

	return waiting ? (shift + (unsigned)__builtin_ctzll(rotated)) % WORKERS : NO_WORKER;
}

static void wake(struct fair_queue *p, unsigned worker)
{
	struct queue_worker *w = &p->workers[worker];

	if (w->mailbox && !atomic_exchange_explicit(&w->woken, true, memory_order_relaxed))
		mailbox_wake(w->mailbox);
}

static void give_turn(struct fair_queue *p, uint32_t backend, unsigned to, struct mono now)
{
	uint64_t serial = (read_relaxed(&p->turns[backend]) >> TURN_SERIAL_SHIFT) + 1;
	uint64_t turn =
		to == NO_WORKER ? 0 : serial << TURN_SERIAL_SHIFT | deadline_from(now) | (to + 1);

	atomic_store_explicit(&p->turns[backend], turn, memory_order_relaxed);
}

/* Passes the turn to the next waiting worker. Returns false if another worker has the turn. */
static bool pass_turn(struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now)
{
	unsigned owner = owner_of(read_relaxed(&p->turns[backend]), now);

	if (owner != NO_WORKER && owner != worker)
		return false;
	give_turn(p, backend, next_of(read_relaxed(&p->waiting[backend]), worker), now);
	return true;
}

static bool took_in_this_iteration(const struct queue_worker *w, uint32_t backend, struct mono now)
{
	return w->backend == backend && w->took.us == now.us;
}

/* Not inlined, so that a backend without a queue saves no registers for it. */
__attribute__((noinline)) static void use_turn(
	struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now, uint64_t turn)
{
	struct queue_worker *w = &p->workers[worker];

	if (pass_turn(p, backend, worker, now)) {
		w->backend = backend;
		w->took = now;
	} else if (!took_in_this_iteration(w, backend, now)) {
		w->skipped_turn = identity_of(turn);
	}
}

void fair_queue_taken(struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now)
{
	uint64_t turn = read_relaxed(&p->turns[backend]);

	if ((read_relaxed(&p->waiting[backend]) != 0 || turn != 0) && worker < WORKERS)
		use_turn(p, backend, worker, now, turn);
}

void fair_queue_wait(
	struct fair_queue *p, uint32_t backend, unsigned worker, bool waits, struct mono now)
{
	uint64_t bit = worker < WORKERS ? (uint64_t)1 << worker : 0;

	if (waits) {
		if (!(read_relaxed(&p->waiting[backend]) & bit))
			atomic_fetch_or_explicit(&p->waiting[backend], bit, memory_order_relaxed);
		return;
	}
	atomic_fetch_and_explicit(&p->waiting[backend], ~bit, memory_order_relaxed);
	pass_turn(p, backend, worker, now);
	fair_queue_freed(
		p, backend, worker, now); /* offer the slots that this worker did not use */
}

void fair_queue_renew(struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now)
{
	uint64_t turn = read_relaxed(&p->turns[backend]);
	uint64_t renewed = identity_of(turn) | TURN_RENEWED | deadline_from(now);

	if ((turn & TURN_WORKER) == worker + 1 && renewed != turn)
		atomic_compare_exchange_strong_explicit(&p->turns[backend], &turn, renewed,
			memory_order_relaxed, memory_order_relaxed);
}

/* Tests whether a worker other than `worker` has the turn, and wakes it if so. */
static bool wake_other_owner(struct fair_queue *p, uint64_t turn, unsigned worker, struct mono now)
{
	unsigned owner = turn ? owner_of(turn, now) : NO_WORKER;

	if (owner == NO_WORKER || owner == worker)
		return false;
	/* Two workers with turns at different backends must not wake each other in a busy loop. */
	if (!(turn & TURN_RENEWED))
		wake(p, owner);
	return true;
}

bool fair_queue_is_others_turn(
	struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now)
{
	return worker < WORKERS && !took_in_this_iteration(&p->workers[worker], backend, now) &&
	       wake_other_owner(p, read_relaxed(&p->turns[backend]), worker, now);
}

bool fair_queue_has_cut_in(struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now)
{
	uint64_t turn = read_relaxed(&p->turns[backend]);

	return worker < WORKERS && turn != 0 &&
	       identity_of(turn) == p->workers[worker].skipped_turn &&
	       wake_other_owner(p, turn, worker, now);
}

void fair_queue_freed(struct fair_queue *p, uint32_t backend, unsigned worker, struct mono now)
{
	uint64_t waiting = read_relaxed(&p->waiting[backend]);
	unsigned to;

	if (waiting == 0)
		return;
	to = owner_of(read_relaxed(&p->turns[backend]), now);
	if (to == NO_WORKER)
		to = next_of(waiting, worker);
	if (to != worker)
		wake(p, to);
}

bool fair_queue_called(struct fair_queue *p, unsigned worker)
{
	return worker < WORKERS &&
	       atomic_load_explicit(&p->workers[worker].woken, memory_order_relaxed) &&
	       atomic_exchange_explicit(&p->workers[worker].woken, false, memory_order_relaxed);
}
