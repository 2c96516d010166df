#include "data/upstream/assignment.h"

#include "data/upstream/balancer.h"

void assignment_count_open(
	struct assignment *a, struct loop *loop, struct mono since, uint64_t bytes_in)
{
	struct counters_server *s = &loop->counters->servers[a->server_id];
	struct mono now = loop_now(loop);

	a->is_open = true;
	counters_observe(&loop->counters->backends[a->backend].connect, mono_diff_us(since, now));
	counter_add(&s->opened, 1);
	counter_add(&s->bytes_in, bytes_in);
	atomic_store_explicit(&s->last_session_s, now.us / 1000000, memory_order_relaxed);
}

void assignment_count_end(const struct assignment *a, struct loop *loop, enum end_reason reason,
	bool failed, struct mono started)
{
	struct counters_backend *b = &loop->counters->backends[a->backend];

	if (reason == END_CONNECT_FAILED || reason == END_CONNECT_TIMEOUT ||
		reason == END_KEEPER_BUSY)
		counter_add(&b->connect_errors, 1);
	if (reason == END_NO_SERVER)
		counter_add(&b->no_server, 1);
	if (reason == END_SERVERS_FULL)
		counter_add(&b->full, 1);
	if (reason == END_QUEUE_FULL)
		counter_add(&b->queue_full, 1);
	if (failed)
		counter_add(&b->failed, 1);
	counters_observe(&b->total, mono_diff_us(started, loop_now(loop)));
	counter_add(&b->closed, 1);
}

void assignment_release(struct assignment *a, struct loop *loop)
{
	if (!a->holds_slot)
		return;
	if (a->is_open)
		counter_add(&loop->counters->servers[a->server_id].closed, 1);
	balancer_release(loop, a->backend, a->server_id);
	a->holds_slot = a->is_open = false;
	loop->some_ended = true;
}

const struct snapshot_server *assignment_server(const struct assignment *a, struct loop *loop)
{
	const struct snapshot_backend *b;

	if (a->server_id == UINT32_MAX)
		return NULL;
	b = &loop_snapshot(loop)->backends[a->backend];
	if (a->server_index < b->n_servers && b->servers[a->server_index].id == a->server_id)
		return &b->servers[a->server_index];
	for (size_t i = 0; i < b->n_servers; i++)
		if (b->servers[i].id == a->server_id)
			return &b->servers[i];
	return NULL;
}
