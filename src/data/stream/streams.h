/* The TCP and passthrough connections of one worker, and the resources that they share. */
#ifndef DATA_STREAM_STREAMS_H
#define DATA_STREAM_STREAMS_H

#include "data/io/admission.h"
#include "data/stream/conn.h"
#include "data/stream/conn_table.h"
#include "data/stream/pipes.h"

struct streams {
	struct loop *loop;
	struct dispatcher *dispatcher;
	struct conn_table conns;
	struct pipes pipes;
	struct name_table names;
	struct list run_queue; /* connections that used up their budget in one loop iteration */
	struct list batch_end; /* in run_queue: later connections wait for the next run */
};

/* Initialises a zeroed struct. Returns false if out of memory. */
bool streams_init(struct streams *streams, struct dispatcher *dispatcher, unsigned max_pipes);

/* Continues each connection in the run queue once. Edge-triggered polling would not report them
 * again. */
void streams_run_scheduled(struct streams *streams);

/* Closes all connections. Accepts a struct that is zeroed or failed to initialise. */
void streams_release(struct streams *streams);

#endif
