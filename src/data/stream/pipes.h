/* A pool of pipes for splice(). A connection holds a pipe only while it contains data. */
#ifndef DATA_STREAM_PIPES_H
#define DATA_STREAM_PIPES_H

#include "base/mono.h"
#include "net/pipe.h"
#include "runtime/counters.h"

struct pipes_entry;

struct pipes {
	struct pipes_entry *free;
	unsigned open, n_free;
	unsigned max, fd_end;
	struct mono again_at; /* no attempt before this, after a failure */
	struct counters *counters;
};

/* Allows `max` open pipes, with descriptors below `fd_end`. */
void pipes_init(struct pipes *p, unsigned max, unsigned fd_end, struct counters *counters);

/* Returns a pipe, or NULL if the caller must copy instead. */
struct pipe *pipes_take(struct pipes *p, struct mono now);

/* Returns a pipe to the pool, or closes it if it is not empty. */
void pipes_give(struct pipes *p, struct pipe *pipe);

/* Closes the unused pipes. This also releases the pool. */
void pipes_trim(struct pipes *p);

#endif
