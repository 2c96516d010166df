/* One worker's watch on limits.memory. Work that can allocate is charged to a credit, and the worker
 * measures the process when the credit is spent. The credit is a part of the remaining room, so
 * measurements are rare until memory is tight. worker/shedding.h frees memory. */
#ifndef DATA_IO_MEMORY_WATCH_H
#define DATA_IO_MEMORY_WATCH_H

#include "base/list.h"
#include <stdbool.h>
#include <stdint.h>

/* Generous charges for work whose allocations are unknown. */
enum {
	MEMORY_WATCH_EVENT_BYTES = 256 << 10,
	MEMORY_WATCH_PACKET_BYTES = 64 << 10,
	MEMORY_WATCH_STREAM_BYTES = 16 << 10, /* one event can start a hundred streams */
};

struct loop;

/* Starts zeroed, except for `shed`. */
struct memory_watch {
	void (*shed)(struct loop *loop);
	int64_t credit;	      /* bytes until the next measurement */
	uint64_t used, limit; /* at the last measurement */
	uint64_t shed_at;     /* the next `shed` is due when `used` reaches this */
	uint64_t offered;     /* bytes by which HTTP/2 windows have grown */
	struct list windows;  /* the streams that `offered` counts, least recently active first */
	uint32_t n_refused;   /* connections and requests since the last `shed` */
	bool is_tight;
	bool is_full; /* set by `shed` if it could not make room */
	bool wants_shed;
};

/* Measures the process, and updates the watch and the size of the poller's batches. */
void memory_watch_measure(struct loop *loop);

/* Returns the growth of the process after which a worker sheds again. */
static inline uint64_t memory_watch_step(const struct memory_watch *m)
{
	return m->limit / 128;
}

/* Returns a worker's budget for the growth of HTTP/2 windows. HTTP/3 responses use the rest of it. */
static inline uint64_t memory_watch_window_share(const struct memory_watch *m, unsigned workers)
{
	return m->limit / 4 / workers;
}

/* Charges for work. Ends no connection. */
static inline void memory_watch_charge(struct memory_watch *m, struct loop *loop, uint64_t bytes)
{
	m->credit -= (int64_t)bytes;
	if (m->credit <= 0)
		memory_watch_measure(loop);
}

/* Charges for work, and sheds if that is due. May end any connection, so none may be running. */
static inline void memory_watch_check(struct memory_watch *m, struct loop *loop, uint64_t bytes)
{
	memory_watch_charge(m, loop, bytes);
	if (m->wants_shed)
		m->shed(loop);
}

#endif
