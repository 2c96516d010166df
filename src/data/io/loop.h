/* The event loop state of one worker thread: clock, timers, buffers, the current snapshot and the
 * channels to the control thread. It refers to no higher layer. Nothing here is thread-safe. */
#ifndef DATA_IO_LOOP_H
#define DATA_IO_LOOP_H

#include "base/prng.h"
#include "data/io/buffers.h"
#include "data/io/failure_report.h"
#include "data/io/limit_usage.h"
#include "data/io/memory_watch.h"
#include "data/io/offenses.h"
#include "data/io/pins.h"
#include "data/io/refusals.h"
#include "data/io/samples.h"
#include "data/io/timers.h"
#include "data/io/tls.h"
#include "poller/poller.h"
#include "qsbr/qsbr.h"
#include "ring/ring.h"
#include "runtime/snapshot.h"

enum { LOOP_SCRATCH_BYTES = 16384 };

struct loop {
	/* Set by the owner before loop_init(). */
	unsigned index; /* worker number */
	struct qsbr *snapshots;
	struct load *load;
	struct counters *counters;
	struct ring *access;
	struct mailbox *control;
	void (*on_shortage)(struct loop *loop, int error); /* descriptors or memory ran out */
	struct timer tick;				   /* see loop_want_tick() */

	struct poller *poller;
	const struct config *config;	 /* of the newest generation */
	const struct snapshot *snapshot; /* of that generation; NULL between iterations */
	struct mono now;		 /* cached for one iteration: use loop_now() */
	bool now_is_known;
	bool is_traced;
	bool logs_access;    /* the access log or a trace needs records */
	bool draining;	     /* the worker has stopped accepting */
	bool some_ended;     /* a connection slot was freed in this iteration */
	uint32_t sequence;   /* the number of the last client connection */
	unsigned fd_ceiling; /* new clients and pipes get only lower descriptors */
	unsigned fd_end;     /* descriptors from here on are reserved for the control thread */

	struct pins pins;
	struct buffers buffers;
	struct memory_watch memory;
	struct timers timers;
	struct prng prng;
	struct tls_cache tls;
	struct refusals refusals;
	struct limit_usage_batch limit_usage;
	struct offenses_batch offenses;
	struct failure_report failure_report;
	struct samples samples;
	struct top_table *top;
	uint8_t scratch[LOOP_SCRATCH_BYTES]; /* for reads that are consumed at once */
};

/* Initializes the loop. Returns false if memory or descriptors are short. Call loop_release() in
 * either case. */
bool loop_init(struct loop *loop);
void loop_release(struct loop *loop);

/* Returns the time of this iteration. Only the first call reads the clock. */
static inline struct mono loop_now(struct loop *loop)
{
	if (!loop->now_is_known) {
		loop->now = mono_now();
		loop->now_is_known = true;
	}
	return loop->now;
}

/* Takes the latest snapshot, unless a reload has given it a new generation. Returns whether it did. */
bool loop_refresh_snapshot(struct loop *loop);

/* Takes the latest snapshot with its new generation, after loop_refresh_snapshot() has failed. No
 * handler may be running. */
void loop_adopt_generation(struct loop *loop);

/* Returns the snapshot, which is valid until the iteration ends. */
static inline const struct snapshot *loop_snapshot(const struct loop *loop)
{
	return loop->snapshot;
}

/* Returns the pending ACME challenges, or NULL. It reads the newest snapshot, because a challenge
 * can be published and validated within one long iteration. */
static inline const struct challenges *loop_challenges(const struct loop *loop)
{
	const struct snapshot *newest = qsbr_read(loop->snapshots);

	return newest->tls ? newest->tls->challenges : NULL;
}

/* Returns the certificates and ticket keys, or NULL. It reads the newest snapshot, because a long iteration can accept
 * a client that already knows of a new certificate. Those of another generation are for other listener slots. */
static inline const struct snapshot_tls *loop_tls(const struct loop *loop)
{
	const struct snapshot *newest = qsbr_read(loop->snapshots);

	return newest->generation == loop->snapshot->generation ? newest->tls : loop->snapshot->tls;
}

/* Returns the newest generation that this worker has loaded. */
static inline const struct generation *loop_newest(const struct loop *loop)
{
	return pins_generation(&loop->pins, loop->pins.newest);
}

static inline void loop_set_timer(struct loop *loop, struct timer *t, struct mono deadline)
{
	timer_set(&loop->timers, t, deadline, loop_now(loop));
}

static inline void loop_stop_timer(struct loop *loop, struct timer *t)
{
	timer_stop(&loop->timers, t);
}

/* Notes that a limit other than max_connections keeps a client out. */
static inline void loop_note_contention(struct loop *loop, uint64_t key)
{
	contention_note(&loop->load->contention, key, loop_now(loop));
}

static inline bool loop_is_contended(struct loop *loop, uint64_t key, uint64_t within_ms)
{
	return contention_is_recent(&loop->load->contention, key, loop_now(loop), within_ms);
}

/* Takes a slot of limits.connections for a client that has arrived, or notes the contention. */
bool loop_take_slot(struct loop *loop);

/* Schedules the tick, which retries work that waits for capacity held by other workers. */
void loop_want_tick(struct loop *loop);

/* Turns tracing on or off. A trace needs access records even without an access log. */
void loop_trace(struct loop *loop, bool on);

/* Sends an event to the control thread, which frees it. Ignores NULL. */
void loop_send_event(struct loop *loop, struct worker_event *r);

/* Tests whether an errno means that this machine lacks descriptors or memory. */
bool errno_is_shortage(int error);

#endif
