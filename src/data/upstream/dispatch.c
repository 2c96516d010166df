#include "data/upstream/dispatch.h"

#include "base/sparse.h"
#include "overload/queue_shares.h"
#include "sandbox/broker.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

enum { BACKOFF_MAX_MS = 1000 }; /* before a failed server is tried again, as in HAProxy */

enum {
	RESTART_QUEUE_LENGTH = 1000, /* without queue.length */
	REVIEW_PAUSE_MS = 15, /* between two passes over the requests that wait for a restart */
};

struct dispatch_queue {
	struct backlog waiting;
	unsigned n_any;		/* clients that can use any server */
	unsigned n_sticky;	/* clients that are restricted to some */
	unsigned n_restart;	/* requests that wait for a restart */
	uint64_t seen_snapshot; /* all of those have been resumed for this one */
	struct mono next_review;
};

bool dispatcher_init(struct dispatcher *dispatcher, struct connector *connector)
{
	*dispatcher = (struct dispatcher){.loop = connector->loop, .connector = connector};
	dispatcher->queues =
		sparse_new(dispatcher->loop->load->n_backends + 1, sizeof(struct dispatch_queue));
	dispatcher->index = sparse_new(1, sizeof(*dispatcher->index));
	dispatcher->budgets = dispatcher->loop->load->retry_budgets;
	return dispatcher->queues && dispatcher->index;
}

void dispatcher_release(struct dispatcher *dispatcher)
{
	free(dispatcher->index);
	free(dispatcher->queues);
}

/* --- the slots of stalled requests --- */

/* Returns the only server that the client can use, or NULL. */
static const struct snapshot_server *find_only_server(const struct dispatch *d)
{
	const struct snapshot *v = loop_snapshot(d->dispatcher->loop);
	const struct snapshot_backend *b = &v->backends[d->assigned->backend];
	const struct balancer_state *ch = &d->choice;

	if (ch->excluded && ch->host->only >= 0 && ch->host->snapshot_number == v->number)
		return &b->servers[ch->host->only];
	for (size_t i = 0; ch->has_preferred && i < b->n_servers; i++)
		if (snapshot_server_has_hash(&b->servers[i], ch->preferred) &&
			!snapshot_moves_bound_clients(b, &b->servers[i], ch->host_id))
			return &b->servers[i];
	return NULL;
}

static uint64_t contention_key(const struct dispatch *d)
{
	const struct snapshot_server *only = find_only_server(d);

	return only ? contention_server_key(only->id)
		    : contention_backend_key(d->assigned->backend);
}

bool dispatch_claim_slot(struct dispatch *d)
{
	struct loop *loop = d->dispatcher->loop;
	uint64_t key = contention_key(d);

	if (d->lacks_resources ||
		!contention_is_recent(&loop->load->stalls, key, loop_now(loop), DISPATCH_CLAIM_MS))
		return false;
	contention_add_demand(&loop->load->contention, key, loop_now(loop), DISPATCH_CLAIM_MS);
	return true;
}

/* --- the queue --- */

static struct dispatch_queue *queue_of(const struct dispatch *d)
{
	return &d->dispatcher->queues[d->assigned->backend];
}

/* Takes a queue entry, if necessary at the expense of the address that has the most. */
static bool take_entry(struct loop *loop, uint16_t slot, uint32_t length, uint64_t key)
{
	struct load *load = loop->load;

	if (load_enter_queue(load, slot, length))
		return true;
	if (length == 0 || !queue_shares_admit(&load->shares[slot], load->shares_table, key))
		return false;
	loop->some_ended = true; /* runs displace_excess(); other workers do on their next tick */
	return load_enter_queue(load, slot, CONFIG_QUEUE_ANY);
}

static bool add_entry(struct dispatch *d, uint32_t length, const struct addr *client)
{
	struct loop *loop = d->dispatcher->loop;
	uint16_t slot = d->assigned->backend;
	uint64_t key = load_hash_source(loop->load, client) + slot;

	if (!take_entry(loop, slot, length, key))
		return false;
	if (!backlog_add(&queue_of(d)->waiting, d->dispatcher->index, &d->waiting, key,
		    loop_now(loop))) {
		load_leave_queue(loop->load, slot);
		return false;
	}
	queue_shares_add(&loop->load->shares[slot], loop->load->shares_table, key);
	d->is_queued = true;
	d->dispatcher->n_waiting++;
	counter_add(&loop->counters->backends[slot].queued_now_up, 1);
	loop_want_tick(loop);
	return true;
}

bool dispatch_enqueue(
	struct dispatch *d, const struct config_backend *backend, const struct addr *client)
{
	struct loop *loop = d->dispatcher->loop;
	struct dispatch_queue *q = queue_of(d);
	uint16_t slot = d->assigned->backend;

	if (d->is_queued) {
		/* Servers that failed this client may have recovered. Try them again even without
		 * retries left, or this client would block the clients behind it. */
		if (mono_reached(loop_now(loop), mono_add_ms(d->waiting.since, BACKOFF_MAX_MS)))
			balancer_forget_tries(&d->choice);
		return true;
	}
	/* queue.length limits the wait for servers. It does not apply to a shortage on this node. */
	if (!add_entry(d, d->lacks_resources ? CONFIG_QUEUE_ANY : backend->queue.length, client)) {
		dispatch_claim_slot(d);
		return false;
	}
	d->waits_for_any = !balancer_is_restricted(&d->choice);
	if (!d->waits_for_any)
		q->n_sticky++;
	else if (q->n_any++ == 0)
		fair_queue_wait(loop->load->slots, slot, loop->index, true, loop_now(loop));
	return true;
}

/* The clients of dead sites must leave connections for the other sites. */
bool dispatch_await_restart(
	struct dispatch *d, const struct config_backend *backend, const struct addr *client)
{
	struct loop *loop = d->dispatcher->loop;
	_Atomic uint32_t *all = &loop->load->restart_waiters;
	uint32_t connections = loop->config->limits.connections, length = backend->queue.length;

	if (length == CONFIG_QUEUE_ANY)
		length = MIN(RESTART_QUEUE_LENGTH, howmany(connections, 4));
	if (atomic_fetch_add_explicit(all, 1, memory_order_relaxed) >= howmany(connections, 2) ||
		!add_entry(d, length, client)) {
		atomic_fetch_sub_explicit(all, 1, memory_order_relaxed);
		return false;
	}
	d->awaits_restart = true;
	balancer_forget_tries(&d->choice);
	d->choice.snapshot_number = loop_snapshot(loop)->number;
	queue_of(d)->n_restart++;
	return true;
}

void dispatch_note_close(struct dispatch *d)
{
	if (d->is_queued && !d->has_closed)
		backlog_note_abandoned(
			&queue_of(d)->waiting, &d->waiting, loop_now(d->dispatcher->loop));
	d->has_closed = true;
}

/* Gives up the worker's turn at the client's server. Other clients that wait for that server ask for
 * a new turn on their next attempt. */
static void leave_server_queue(struct dispatch *d)
{
	struct loop *loop = d->dispatcher->loop;

	if (d->server_queue == 0)
		return;
	fair_queue_wait(loop->load->slots, d->server_queue, loop->index, false, loop_now(loop));
	fair_queue_freed(loop->load->slots, d->assigned->backend, loop->index, loop_now(loop));
	d->server_queue = 0;
}

static void remove_entry(struct dispatch *d, enum backlog_exit how)
{
	struct loop *loop = d->dispatcher->loop;
	uint16_t slot = d->assigned->backend;

	d->is_queued = d->may_select = false;
	if (d->dispatcher->resumed == d)
		d->dispatcher->resumed = NULL;
	queue_shares_remove(loop->load->shares_table, backlog_key(&d->waiting));
	backlog_remove(&queue_of(d)->waiting, &d->waiting, how, loop_now(loop));
	leave_server_queue(d);
	if (d->awaits_restart) {
		d->awaits_restart = false;
		queue_of(d)->n_restart--;
		atomic_fetch_sub_explicit(&loop->load->restart_waiters, 1, memory_order_relaxed);
	} else if (!d->waits_for_any) {
		queue_of(d)->n_sticky--;
	} else if (--queue_of(d)->n_any == 0) {
		fair_queue_wait(loop->load->slots, slot, loop->index, false, loop_now(loop));
	}
	d->dispatcher->n_waiting--;
	load_leave_queue(loop->load, slot);
	counter_add(&loop->counters->backends[slot].queued_now_down, 1);
	counters_observe(&loop->counters->backends[slot].queue,
		mono_diff_us(d->waiting.since, loop_now(loop)));
}

__attribute__((noinline)) static void leave_queue(struct dispatch *d, enum backlog_exit how)
{
	queue_shares_claim_excess(&d->dispatcher->loop->load->shares[d->assigned->backend]);
	remove_entry(d, how);
}

static inline void dequeue(struct dispatch *d, enum backlog_exit how)
{
	if (d->is_queued)
		leave_queue(d, how);
}

void dispatch_dequeue(struct dispatch *d)
{
	/* A restart is no overload. Serving the newest first would reverse a client's writes. */
	dequeue(d, d->awaits_restart ? BACKLOG_REFUSED : BACKLOG_ABANDONED);
}

/* Only the first client of a queue makes attempts, so the others never meet the busy keeper themselves. */
static bool is_behind_keeper(const struct dispatch *d)
{
	const struct snapshot_backend *b =
		&loop_snapshot(d->dispatcher->loop)->backends[d->assigned->backend];

	for (size_t i = 0; i < b->backups_end; i++)
		if (broker_connects(&b->servers[i].addr))
			return broker_is_busy();
	return false;
}

enum end_reason dispatch_time_out(struct dispatch *d)
{
	dispatch_claim_slot(d);
	dequeue(d, BACKLOG_TIMED_OUT);
	if (!d->lacks_resources)
		return is_behind_keeper(d) ? END_KEEPER_BUSY : END_SERVERS_FULL;
	return d->awaits_keeper ? END_KEEPER_BUSY : END_NO_DESCRIPTORS;
}

/* Shortens a queue that take_entry() has overfilled. A displaced client makes another attempt, and
 * finds the queue full. */
static void displace_excess(struct dispatcher *dispatcher, size_t slot)
{
	const struct queue_shares_table *table = dispatcher->loop->load->shares_table;
	struct queue_shares *shares = &dispatcher->loop->load->shares[slot];
	struct backlog_entry *e = backlog_oldest(&dispatcher->queues[slot].waiting);
	uint64_t key;

	queue_shares_compare(shares, table, backlog_key(e));
	while (queue_shares_find_excess(shares, table, &key) &&
		(e = backlog_newest_of(dispatcher->index, key)) != NULL &&
		queue_shares_claim_excess(shares)) {
		struct dispatch *d = container_of(e, struct dispatch, waiting);

		remove_entry(d, BACKLOG_REFUSED);
		d->resume(d);
	}
}

/* Resumes clients until all servers are full. Resumes every sticky client, so that one whose server is
 * full does not block the others. */
static void serve(struct dispatcher *dispatcher, struct dispatch_queue *q)
{
	struct backlog_entry *e;
	bool all_full = false;

	backlog_rewind(&q->waiting, loop_now(dispatcher->loop));
	while ((!all_full || q->n_sticky > 0) && (e = backlog_next(&q->waiting)) != NULL) {
		struct dispatch *d = container_of(e, struct dispatch, waiting);
		bool any = d->waits_for_any;

		if (d->awaits_restart || (any && all_full))
			continue;
		dispatcher->resumed = d;
		d->may_select = true;
		d->resume(d);
		all_full |= any && dispatcher->resumed; /* remove_entry() clears it */
		dispatcher->resumed = NULL;
	}
}

/* Resumes each request that waits for a restart once per snapshot. After the outage, all workers
 * together release them in batches, unless there is no server to protect. */
static void serve_restart(struct dispatcher *dispatcher, size_t slot)
{
	const struct snapshot *v = loop_snapshot(dispatcher->loop);
	struct dispatch_queue *q = &dispatcher->queues[slot];
	struct mono now = loop_now(dispatcher->loop);
	const struct snapshot_backend *b = &v->backends[slot];
	bool is_paced =
		b->restart == RESTART_NONE || (b->restart == RESTART_EXPIRED && b->n_servers > 0);
	struct load *load = dispatcher->loop->load;
	uint32_t share = load_release_share(load, (uint32_t)slot, q->n_restart);
	struct backlog_entry *e;

	if (q->seen_snapshot == v->number || !mono_reached(now, q->next_review))
		return;
	q->next_review = mono_add_ms(now, REVIEW_PAUSE_MS);
	backlog_rewind(&q->waiting, now);
	while ((e = backlog_next(&q->waiting)) != NULL) {
		struct dispatch *d = container_of(e, struct dispatch, waiting);

		if (!d->awaits_restart || d->choice.snapshot_number == v->number)
			continue;
		if (is_paced && (share-- == 0 || !load_take_release(load, (uint32_t)slot, now)))
			return;
		d->choice.snapshot_number = v->number;
		d->may_select = true;
		d->resume(d);
	}
	q->seen_snapshot = v->number;
}

void dispatcher_serve(struct dispatcher *dispatcher)
{
	size_t n = loop_newest(dispatcher->loop)->n_backends;

	for (size_t i = 0; dispatcher->n_waiting > 0 && i < n; i++) {
		struct dispatch_queue *q = &dispatcher->queues[i];

		if (q->n_restart > 0)
			serve_restart(dispatcher, i);
		if (q->n_sticky + q->n_any > 0)
			serve(dispatcher, q);
		if (q->n_sticky + q->n_any + q->n_restart > 0)
			displace_excess(dispatcher, i);
	}
}

/* --- attempts --- */

static inline bool is_other_workers_turn(const struct dispatch *d)
{
	struct loop *loop = d->dispatcher->loop;

	return (balancer_is_restricted(&d->choice) ? fair_queue_has_cut_in
						   : fair_queue_is_others_turn)(
		loop->load->slots, d->assigned->backend, loop->index, loop_now(loop));
}

/* Returns load_server_queue() of the only server that the client can use, or 0. */
static uint32_t find_server_queue(const struct dispatch *d)
{
	const struct snapshot_server *only = find_only_server(d);

	return only ? load_server_queue(d->dispatcher->loop->load, only->id) : 0;
}

/* Keeps the worker's turn for a client that found no slot, however slow the servers are. A client that
 * avoids failed servers must not keep other workers from them. */
static void await_slot(struct dispatch *d)
{
	struct loop *loop = d->dispatcher->loop;
	struct fair_queue *slots = loop->load->slots;

	if (d->choice.n_tried > 0)
		return;
	if (!balancer_is_restricted(&d->choice))
		return fair_queue_renew(slots, d->assigned->backend, loop->index, loop_now(loop));
	if (d->server_queue != find_server_queue(d)) {
		leave_server_queue(d);
		d->server_queue = find_server_queue(d);
	}
	if (d->server_queue == 0)
		return;
	fair_queue_wait(slots, d->server_queue, loop->index, true, loop_now(loop));
	fair_queue_renew(slots, d->server_queue, loop->index, loop_now(loop));
}

/* Releases a slot that was just taken if the sticky clients of another worker have the turn at its
 * server. Otherwise passes that turn on, and returns false. */
static bool yield_slot(const struct dispatch *d, uint32_t server)
{
	struct loop *loop = d->dispatcher->loop;
	struct fair_queue *slots = loop->load->slots;
	uint32_t queue = load_server_queue(loop->load, server);

	if (!fair_queue_is_others_turn(slots, queue, loop->index, loop_now(loop))) {
		fair_queue_wait(slots, queue, loop->index, false, loop_now(loop));
		return false;
	}
	load_leave_server(loop->load, server);
	fair_queue_freed(slots, queue, loop->index, loop_now(loop));
	return true;
}

/* Not inlined, so that a client that need not wait saves no registers for it. */
__attribute__((noinline)) static enum upstream_choice select_queued(
	struct dispatch *d, const struct addr *client, struct selected_server *ret)
{
	enum upstream_choice choice;

	if (!d->may_select)
		return UPSTREAM_FULL;
	d->may_select = false;
	if (is_other_workers_turn(d)) {
		leave_server_queue(d); /* or each of the two workers would wait for the other */
		return UPSTREAM_FULL;
	}
	d->lacks_resources = false;
	choice =
		balancer_select(d->dispatcher->loop, d->assigned->backend, client, &d->choice, ret);
	if (choice == UPSTREAM_CHOSEN && yield_slot(d, ret->server))
		choice = UPSTREAM_FULL;
	if (choice == UPSTREAM_FULL) {
		await_slot(d);
		return choice;
	}
	/* An HTTP/3 request makes its attempt after serve() has returned, so run that again. */
	d->dispatcher->loop->some_ended = true;
	if (choice != UPSTREAM_CHOSEN)
		dequeue(d, BACKLOG_REFUSED);
	return choice;
}

/* Queued sticky clients do not delay a new client, because their servers may be full while others have
 * free slots. */
static enum upstream_choice select_new(
	struct dispatch *d, const struct addr *client, struct selected_server *ret)
{
	if (is_other_workers_turn(d) || queue_of(d)->n_any > 0)
		return UPSTREAM_FULL;
	d->lacks_resources = false;
	return balancer_select(d->dispatcher->loop, d->assigned->backend, client, &d->choice, ret);
}

/* Counts a retry (same server) or a redispatch against the server that failed, as HAProxy does. */
static void count_retry(const struct assignment *a, struct counters *counters, bool same_server)
{
	struct counters_backend *b = &counters->backends[a->backend];
	struct counters_server *s = &counters->servers[a->server_id];

	counter_add(same_server ? &b->retries : &b->redispatches, 1);
	counter_add(same_server ? &s->retries : &s->redispatches, 1);
}

enum upstream_choice dispatch_select(struct dispatch *d, const struct addr *client)
{
	struct loop *loop = d->dispatcher->loop;
	struct assignment *a = d->assigned;
	struct selected_server selected;
	enum upstream_choice choice;

	choice = d->is_queued ? select_queued(d, client, &selected)
			      : select_new(d, client, &selected);
	if (choice == UPSTREAM_CHOSEN) {
		if (a->retries > 0 && a->server_id != UINT32_MAX)
			count_retry(a, loop->counters, a->server_id == selected.server);
		a->server_id = selected.server;
		a->server_index = selected.server_index;
		a->holds_slot = true;
	}
	return choice;
}

bool dispatch_commit(struct dispatch *d, int error)
{
	struct loop *loop = d->dispatcher->loop;
	struct assignment *a = d->assigned;

	if (error == 0 || !errno_is_shortage(error)) {
		counter_add(&loop->counters->servers[a->server_id].chosen, 1);
		dequeue(d, BACKLOG_SERVED);
		return true;
	}
	loop->on_shortage(loop, error);
	/* Release the slot without waking another worker. That worker lacks descriptors too, so the
	 * two would wake each other in a busy loop. */
	load_leave_server(loop->load, a->server_id);
	a->holds_slot = false;
	a->server_id = UINT32_MAX;
	d->lacks_resources = true;
	d->awaits_keeper = error == ECOMM;
	return false;
}

void dispatch_fail(struct dispatch *d, int error)
{
	struct assignment *a = d->assigned;

	connector_report_failure(d->dispatcher->connector, a->server_id, error);
	balancer_add_try(&d->choice, a->server_id, a->server_index);
	assignment_release(a, d->dispatcher->loop);
}

bool dispatch_can_retry(struct dispatch *d, const struct config_backend *backend)
{
	return d->assigned->retries < backend->retries &&
	       !balancer_is_exhausted(d->dispatcher->loop, d->assigned->backend, &d->choice);
}

bool dispatch_budget_retry(struct dispatch *d, enum dispatch_failure how, bool can_retry)
{
	struct loop *loop = d->dispatcher->loop;
	uint16_t slot = d->assigned->backend;
	const struct retry_failure failure = {
		.server = d->assigned->server_index,
		.n_servers = loop_snapshot(loop)->backends[slot].backups_end,
		.is_close = how == DISPATCH_CLOSED,
		.can_retry = can_retry,
	};

	return retry_budget_fail(
		&d->dispatcher->budgets[slot], &d->resends, failure, loop_now(loop));
}

uint64_t dispatch_queue_ms(const struct config_backend *backend, uint64_t connect_ms)
{
	return backend->queue.timeout_ms == CONFIG_UNSET ? connect_ms : backend->queue.timeout_ms;
}

uint64_t dispatch_backoff_ms(uint64_t connect_ms)
{
	return connect_ms > 0 && connect_ms < BACKOFF_MAX_MS ? connect_ms : BACKOFF_MAX_MS;
}

enum end_reason dispatch_failure_reason(int error)
{
	if (tls_is_error(error))
		return END_SERVER_TLS;
	if (error == ECOMM)
		return END_KEEPER_BUSY;
	return error == ETIMEDOUT ? END_CONNECT_TIMEOUT : END_CONNECT_FAILED;
}
