/* Background threads for work that would block the control loop (doc/internals/threads.md). */
#ifndef CONTROL_CORE_THREAD_H
#define CONTROL_CORE_THREAD_H

#include "base/mono.h"
#include "base/thread_start.h"
#include "mailbox/mailbox.h"

#include <stdbool.h>

/* A job that runs on a temporary thread, one run at a time. The data that `run` uses belongs to
 * that thread while `is_running` is set. */
struct thread_job {
	bool is_running;

	void (*_run)(void *arg), (*_done)(void *arg), (*_discard)(void *arg);
	_Atomic bool _is_claimed; /* by the thread when it finishes, or by thread_job_abandon() */
	bool _has_thread;
	struct mono _started;
	void *_arg;
	pthread_t _thread;
	struct mailbox *_mailbox;
	struct mail _mail;
};

/* Prepares `job`, which must not move afterwards. `run` is called on the thread. `done` follows on
 * the event loop, and may start the job again. Returns false if out of memory or descriptors. */
bool thread_job_init(struct thread_job *job, struct event_base *base, void (*run)(void *arg),
	void (*done)(void *arg), void *arg);

/* Starts a job that is not running. Returns 0 or an errno. */
int thread_job_start(struct thread_job *job);

/* Waits for the thread and frees the resources of `job`, which may be all zero. Returns true if a
 * run was pending: `done` is not called for it, so the caller disposes of its result. */
bool thread_job_release(struct thread_job *job);

/* Releases `job` without waiting for a run that may be stuck. Returns true if the run continues: the
 * thread then calls `discard` at its end, and owns `job` and its data from now on. */
bool thread_job_abandon(struct thread_job *job, void (*discard)(void *arg));

/* Returns when the thread started, or zero if it is not at work. */
struct mono thread_job_busy_since(const struct thread_job *job);

/* The steps of a run, for file_poller.c. Queuing marks the job as running. The job then either gets its own
 * thread, which returns 0 or an errno, or is run on another thread and completed on the event loop. */
void thread_job_queue(struct thread_job *job);
int thread_job_start_queued(struct thread_job *job);
void thread_job_run(struct thread_job *job);
void thread_job_complete(struct thread_job *job);

#endif
