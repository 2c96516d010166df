/* Runs the periodic checks of files one after another on one thread, so that a round costs an idle
 * node one wake-up of that thread and one of the control loop. If a job is slow, the jobs behind it
 * get threads of their own, so stalled storage delays only the jobs that use it. */
#ifndef CONTROL_CORE_FILE_POLLER_H
#define CONTROL_CORE_FILE_POLLER_H

#include "control/core/thread.h"

enum { FILE_POLLER_JOBS_MAX = 16 };

struct file_poller;

/* Returns NULL if memory, descriptors or threads are short. */
struct file_poller *file_poller_new(struct event_base *base);

/* Waits for the thread, and calls no more `done`. Call it before the jobs are released. Accepts NULL. */
void file_poller_free(struct file_poller *p);

/* Adds a job that is not running to the next round. It counts as running from now on, as after
 * thread_job_start(), but cannot be abandoned. */
void file_poller_add(struct file_poller *p, struct thread_job *job);

/* Starts the jobs that were added. Call it once a second. */
void file_poller_start(struct file_poller *p);

#endif
