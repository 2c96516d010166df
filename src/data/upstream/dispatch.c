#include "data/upstream/dispatch.h"

#include "base/sparse.h"

#include <errno.h>
#include <stdlib.h>

enum { BACKOFF_MAX_MS = 1000 }; /* before a failed server is tried again, as in HAProxy */

struct dispatch_queue {
	struct list waiting; /* of dispatch.waiting; list_lazy_init() */
	unsigned n_any;	     /* clients that can use any server */
	unsigned n_sticky;   /* clients that are restricted to some */
};

bool dispatcher_init(struct dispatcher *dispatcher, struct connector *connector)
{
	*dispatcher = (struct dispatcher){.loop = connector->loop, .connector = connector};
	dispatcher->queues =
		sparse_new(dispatcher->loop->load->n_backends + 1, sizeof(struct dispatch_queue));
	return dispatcher->queues != NULL;
}

void dispatcher_release(struct dispatcher *dispatcher)
{
	free(dispatcher->queues);
}

/* --- the queue --- */

static struct dispatch_queue *queue_of(const struct dispatch *d)
{
	return &d->dispatcher->queues[d->assigned->backend];
}

bool dispatch_enqueue(struct dispatch *d, const struct config_backend *backend)
{
	struct loop *loop = d->dispatcher->loop;
	struct dispatch_queue *q = queue_of(d);
	uint16_t slot = d->assigned->backend;

	if (d->is_queued) {
		/* Servers that failed this client may have recovered. Try them again even without
		 * retries left, or this client would block the clients behind it. */
		if (mono_reached(loop_now(loop), mono_add_ms(d->queued_at, BACKOFF_MAX_MS)))
			balancer_forget_tries(&d->choice);
		return true;
	}
	/* queue.length limits the wait for servers. It does not apply to a shortage on this node. */
	if (!load_enter_queue(loop->load, slot,
		    d->lacks_resources ? CONFIG_QUEUE_ANY : backend->queue.length))
		return false;
	d->is_queued = true;
	d->waits_for_any = !balancer_is_restricted(&d->choice);
	d->queued_at = loop_now(loop);
	list_add_tail(list_lazy_init(&q->waiting), &d->waiting);
	if (!d->waits_for_any)
		q->n_sticky++;
	else if (q->n_any++ == 0)
		fair_queue_wait(loop->load->slots, slot, loop->index, true, loop_now(loop));
	d->dispatcher->n_waiting++;
	counter_add(&loop->counters->backends[slot].queued_now_up, 1);
	loop_want_tick(loop);
	return true;
}

void dispatch_dequeue(struct dispatch *d)
{
	struct loop *loop;
	uint16_t slot;

	if (!d->is_queued)
		return;
	loop = d->dispatcher->loop;
	slot = d->assigned->backend;
	d->is_queued = false;
	list_del(&d->waiting);
	if (!d->waits_for_any)
		queue_of(d)->n_sticky--;
	else if (--queue_of(d)->n_any == 0)
		fair_queue_wait(loop->load->slots, slot, loop->index, false, loop_now(loop));
	d->dispatcher->n_waiting--;
	load_leave_queue(loop->load, slot);
	counter_add(&loop->counters->backends[slot].queued_now_down, 1);
	counters_observe(
		&loop->counters->backends[slot].queue, mono_diff_us(d->queued_at, loop_now(loop)));
}

static struct dispatch *first_of(const struct dispatch_queue *q)
{
	return list_is_empty(&q->waiting) ? NULL
					  : container_of(q->waiting.next, struct dispatch, waiting);
}

static void serve_in_order(struct dispatch_queue *q)
{
	struct dispatch *d;

	while ((d = first_of(q)) != NULL) {
		d->resume(d);
		if (first_of(q) == d)
			return; /* still no free slot */
	}
}

/* Resumes each client once, so that a sticky client whose server is full does not block the others.
 * Each client first moves to the tail, behind a marker. That preserves the order, and is safe when
 * resuming one client ends others. */
static void serve_each(struct dispatcher *dispatcher, struct dispatch_queue *q)
{
	struct list mark;
	bool all_full = false;

	list_add_tail(&q->waiting, &mark);
	while (q->waiting.next != &mark) {
		struct dispatch *d = first_of(q);
		bool any = d->waits_for_any;

		list_del(&d->waiting);
		list_add_tail(&q->waiting, &d->waiting);
		if (any && all_full)
			continue;
		dispatcher->resumed = d;
		d->resume(d);
		dispatcher->resumed = NULL;
		all_full |= any && q->waiting.prev == &d->waiting;
	}
	list_del(&mark);
}

void dispatcher_serve(struct dispatcher *dispatcher)
{
	size_t n = loop_newest(dispatcher->loop)->n_backends;

	for (size_t i = 0; dispatcher->n_waiting > 0 && i < n; i++) {
		struct dispatch_queue *q = &dispatcher->queues[i];

		if (q->n_sticky > 0)
			serve_each(dispatcher, q);
		else if (q->n_any > 0)
			serve_in_order(q);
	}
}

/* --- attempts --- */

/* Tests whether an earlier client or another worker has priority. Queued sticky clients do not
 * delay a new client, because their servers may be full while others have free slots. */
static bool must_wait(const struct dispatch *d)
{
	const struct dispatch_queue *q = queue_of(d);
	struct loop *loop = d->dispatcher->loop;

	if ((balancer_is_restricted(&d->choice) ? fair_queue_has_cut_in
						: fair_queue_is_others_turn)(
		    loop->load->slots, d->assigned->backend, loop->index, loop_now(loop)))
		return true;
	if (!d->is_queued)
		return q->n_any > 0;
	return q->waiting.next != &d->waiting && d->dispatcher->resumed != d;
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

	if (must_wait(d))
		return UPSTREAM_FULL;
	d->lacks_resources = false;
	choice = balancer_select(loop, a->backend, client, &d->choice, &selected);
	if (choice == UPSTREAM_CHOSEN) {
		if (a->retries > 0 && a->server_id != UINT32_MAX)
			count_retry(a, loop->counters, a->server_id == selected.server);
		a->server_id = selected.server;
		a->server_index = selected.server_index;
		a->holds_slot = true;
	} else if (choice != UPSTREAM_FULL) {
		dispatch_dequeue(d);
	}
	return choice;
}

bool dispatch_commit(struct dispatch *d, int error)
{
	struct loop *loop = d->dispatcher->loop;
	struct assignment *a = d->assigned;

	if (error == 0 || !errno_is_shortage(error)) {
		counter_add(&loop->counters->servers[a->server_id].chosen, 1);
		dispatch_dequeue(d);
		return true;
	}
	loop->on_shortage(loop, error);
	/* Release the slot without waking another worker. That worker lacks descriptors too, so the
	 * two would wake each other in a busy loop. */
	load_leave_server(loop->load, a->server_id);
	a->holds_slot = false;
	a->server_id = UINT32_MAX;
	d->lacks_resources = true;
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

uint64_t dispatch_queue_ms(const struct config_backend *backend, uint64_t connect_ms)
{
	return backend->queue.timeout_ms == CONFIG_UNSET ? connect_ms : backend->queue.timeout_ms;
}

uint64_t dispatch_backoff_ms(uint64_t connect_ms)
{
	return connect_ms > 0 && connect_ms < BACKOFF_MAX_MS ? connect_ms : BACKOFF_MAX_MS;
}

enum end_reason dispatch_timeout_reason(const struct dispatch *d)
{
	return d->lacks_resources ? END_NO_DESCRIPTORS : END_SERVERS_FULL;
}

enum end_reason dispatch_failure_reason(int error)
{
	if (tls_is_error(error))
		return END_SERVER_TLS;
	return error == ETIMEDOUT ? END_CONNECT_TIMEOUT : END_CONNECT_FAILED;
}
