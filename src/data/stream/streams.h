/* The TCP and passthrough connections of one worker, and the resources that they share. */
#ifndef DATA_STREAM_STREAMS_H
#define DATA_STREAM_STREAMS_H

#include "data/io/admission.h"
#include "data/stream/conn.h"
#include "data/stream/conn_table.h"
#include "data/stream/pipes.h"
#include "data/stream/queue.h"
#include "data/stream/run_queue.h"
#include "data/upstream/connector.h"

struct streams {
	struct loop *loop;
	struct connector *connector;
	struct conn_table conns;
	struct queue queue;
	struct pipes pipes;
	struct name_table names;
	struct run_queue run_queue;
};

/* Initialises a zeroed struct. Returns false if out of memory. */
bool streams_init(struct streams *streams, struct loop *loop, struct connector *connector,
	unsigned max_pipes);

/* Closes all connections. Accepts a struct that is zeroed or failed to initialise. */
void streams_release(struct streams *streams);

#endif
