/* Finds a server for a TCP connection or an HTTP request: queueing, retries and backoff. Clients that
 * wait for a backend share one queue per worker, ordered by overload/backlog.h. The length limit
 * counts all workers, and runtime/fair_queue.h arbitrates between them.
 *
 * Each attempt calls dispatch_select(), opens a socket, and passes the result to dispatch_commit().
 * The caller owns the socket and the timer. */
#ifndef DATA_UPSTREAM_DISPATCH_H
#define DATA_UPSTREAM_DISPATCH_H

#include "data/upstream/assignment.h"
#include "data/upstream/balancer.h"
#include "overload/backlog.h"
#include "overload/retry_budget.h"

enum { DISPATCH_CLAIM_MS = 2000 };

/* The queues of one worker. */
struct dispatcher {
	struct loop *loop;
	struct connector *connector;
	struct dispatch_queue *queues; /* by backend slot */
	struct backlog_index *index;
	struct retry_budget *budgets;	/* borrowed from loop->load */
	const struct dispatch *resumed; /* NULL once that client has left the queue */
	unsigned n_waiting;
};

/* One client's search for a server. The caller sets the first three members and zeroes the rest. */
struct dispatch {
	struct dispatcher *dispatcher;
	struct assignment *assigned;
	void (*resume)(struct dispatch *d); /* makes or schedules an attempt; may free `d` */
	struct balancer_state choice;
	struct backlog_entry waiting;
	uint32_t server_queue; /* load_server_queue() of the one server that it waits for, or 0 */
	struct retry_account resends;
	bool is_queued;
	bool may_select : 1;	  /* resumed from the queue, and has not made its attempt yet */
	bool waits_for_any : 1;	  /* queued without a preferred server */
	bool lacks_resources : 1; /* the last attempt found no descriptor or memory */
	bool awaits_keeper : 1; /* with lacks_resources: it found the keeper's queue full instead */
	bool has_closed : 1;	/* dispatch_note_close() was called */
	bool awaits_restart : 1;
};

/* Returns false if out of memory. Release the dispatcher after all clients have ended. */
bool dispatcher_init(struct dispatcher *dispatcher, struct connector *connector);
void dispatcher_release(struct dispatcher *dispatcher);

/* Resumes queued clients in order while servers have free slots. */
void dispatcher_serve(struct dispatcher *dispatcher);

/* Selects a server and takes a slot. UPSTREAM_FULL also means that other clients have priority:
 * call dispatch_enqueue(). After UPSTREAM_TRIED_ALL, wait for dispatch_backoff_ms() and call
 * balancer_forget_tries(). */
enum upstream_choice dispatch_select(struct dispatch *d, const struct addr *client);

/* Starts the attempt, given 0 or the errno from opening its socket. If descriptors or memory ran
 * out, undoes the selection and returns false: call dispatch_enqueue(). */
bool dispatch_commit(struct dispatch *d, int error);

/* Queues the client, or keeps it queued. Returns false if the queue is full. */
bool dispatch_enqueue(
	struct dispatch *d, const struct config_backend *backend, const struct addr *client);

/* Queues a request until its backend has restarted. It takes no turn from other clients, and is resumed
 * after each new snapshot, with `may_select` set. Returns false if the queue is full. */
bool dispatch_await_restart(
	struct dispatch *d, const struct config_backend *backend, const struct addr *client);

/* Records that a queued client has closed its sending side. It has probably left, but stays queued. */
void dispatch_note_close(struct dispatch *d);

/* Removes a client that no longer waits from the queue, if it is queued. */
void dispatch_dequeue(struct dispatch *d);

/* Asks for the slot of a stalled request, if a server that the queued client can use has one. Returns
 * whether it did. The slot is free within DISPATCH_CLAIM_MS. A refused client asks by itself, for the
 * sake of the next one. */
bool dispatch_claim_slot(struct dispatch *d);

/* Removes the client from the queue after its timeout. Returns the end reason. */
enum end_reason dispatch_time_out(struct dispatch *d);

/* Excludes the selected server from the next attempts, reports the errno to health checking, and
 * releases the slot. */
void dispatch_fail(struct dispatch *d, int error);

/* Tests whether a failed attempt may be followed by another. */
bool dispatch_can_retry(struct dispatch *d, const struct config_backend *backend);

enum dispatch_failure { DISPATCH_BAD_STATUS, DISPATCH_CLOSED };

/* Reports to the retry budget that the selected server received a request and failed it. Returns true
 * if `can_retry` is set and the budget allows the retry. A failed connect needs no budget. */
bool dispatch_budget_retry(struct dispatch *d, enum dispatch_failure how, bool can_retry);

/* Reports to the retry budget that a response needs no retry. */
static inline void dispatch_succeed(struct dispatch *d, uint16_t backend)
{
	struct retry_budget *budget = &d->dispatcher->budgets[backend];

	if (!retry_budget_is_idle(budget))
		retry_budget_succeed(budget, &d->resends, loop_now(d->dispatcher->loop));
}

/* Return the queue timeout, and the pause after every server has failed. */
uint64_t dispatch_queue_ms(const struct config_backend *backend, uint64_t connect_ms);
uint64_t dispatch_backoff_ms(uint64_t connect_ms);

/* Returns the end reason after a connect failed with an errno. */
enum end_reason dispatch_failure_reason(int error);

#endif
