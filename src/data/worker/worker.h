/* A worker thread with its event loop, listeners and connections. It shares only what
 * worker_setup names. Create and free it while its thread is not running. */
#ifndef DATA_WORKER_WORKER_H
#define DATA_WORKER_WORKER_H

#include "mailbox/mailbox.h"
#include "qsbr/qsbr.h"
#include "ring/ring.h"
#include "runtime/counters.h"
#include "runtime/load_counters.h"
#include "runtime/snapshot.h"

struct worker_setup {
	unsigned index;		/* worker number, and its reader number in `snapshots` */
	struct qsbr *snapshots; /* must already hold a snapshot */
	struct load *load;
	struct copies *copies;		 /* of compressed bodies; may be NULL */
	struct counters *counters;	 /* of this worker */
	struct ring *access;		 /* NULL: no access log */
	struct mailbox *control;	 /* receives worker events */
	struct verifier *verifier;	 /* checks passwords */
	struct shared_pool *shared_pool; /* idle connections to servers; NULL: none are shared */
};

struct worker;

/* Creates a worker. Returns NULL if memory or descriptors are short. */
struct worker *worker_new(const struct worker_setup *setup);

/* Returns the mailbox for worker commands. Any thread may send to it. */
struct mailbox *worker_mailbox(struct worker *w);

/* Runs one iteration of the loop, including the wait for events. The worker must be an online reader
 * of `snapshots`. */
void worker_iterate(struct worker *w);

/* The thread's start function. Returns NULL after WORKER_STOP. */
void *worker_run(void *w);
void worker_free(struct worker *w);

#endif
