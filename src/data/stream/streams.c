#include "data/stream/streams.h"

#include <sodium.h>

bool streams_init(
	struct streams *streams, struct loop *loop, struct connector *connector, unsigned max_pipes)
{
	uint8_t hash_key[NAME_TABLE_KEY_BYTES];

	streams->loop = loop;
	streams->connector = connector;
	randombytes_buf(hash_key, sizeof(hash_key));
	pipes_init(&streams->pipes, max_pipes, loop->fd_ceiling, loop->counters);
	run_queue_init(&streams->run_queue);
	return name_table_init(&streams->names, hash_key) &&
	       queue_init(&streams->queue, loop->load->n_backends);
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
	queue_release(&streams->queue);
	name_table_release(&streams->names);
	pipes_release(&streams->pipes);
}
