#include "data/stream/streams.h"

#include <sodium.h>

bool streams_init(struct streams *streams, struct dispatcher *dispatcher, unsigned max_pipes)
{
	struct loop *loop = dispatcher->loop;
	uint8_t hash_key[NAME_TABLE_KEY_BYTES];

	streams->loop = loop;
	streams->dispatcher = dispatcher;
	randombytes_buf(hash_key, sizeof(hash_key));
	pipes_init(&streams->pipes, max_pipes, loop->fd_ceiling, loop->counters);
	list_init(&streams->run_queue);
	return name_table_init(&streams->names, hash_key);
}

void streams_run_scheduled(struct streams *streams)
{
	list_add_tail(&streams->run_queue, &streams->batch_end);
	while (streams->run_queue.next != &streams->batch_end) {
		struct conn *c = container_of(streams->run_queue.next, struct conn, scheduled);

		list_del(&c->scheduled);
		counter_add(&streams->loop->counters->steps, 1);
		conn_drive(c);
	}
	list_del(&streams->batch_end);
}

static bool stop_one(struct conn *c, void *arg)
{
	(void)arg;
	conn_finish(c, END_STOPPING);
	return true;
}

void streams_release(struct streams *streams)
{
	if (!streams->loop)
		return;
	conn_table_each(&streams->conns, stop_one, NULL);
	conn_table_release(&streams->conns);
	name_table_release(&streams->names);
	pipes_trim(&streams->pipes);
}
