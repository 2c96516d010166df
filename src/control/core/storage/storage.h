/* Notices that the node's storage has stalled, from how long the background threads wait for it.
 * It logs the stall, and lists it as a problem. */
#ifndef CONTROL_CORE_STORAGE_STORAGE_H
#define CONTROL_CORE_STORAGE_STORAGE_H

#include "base/list.h"
#include "control/core/child.h"
#include "control/core/process.h"
#include "control/core/thread.h"

struct file_poller;
struct problems;
struct storage;

struct storage_deps {
	struct event_base *base;
	const struct process *process;
	struct event_log *event_log;
	struct store *store;
};

struct storage *storage_new(const struct storage_deps *deps);
void storage_free(struct storage *st);

/* A background job whose duration counts as waiting for storage. */
struct storage_watch {
	const struct thread_job *job;
	const char *_Atomic path; /* the file that it uses; its thread may change this */
	struct list _node;
};

/* Borrows `watch` until storage_unwatch(), which also accepts a zeroed one. */
void storage_watch(struct storage *st, struct storage_watch *watch);
void storage_unwatch(struct storage_watch *watch);

/* Returns whether some access has been waiting long enough to delay a command. */
bool storage_is_stalled(const struct storage *st);

/* Returns the hook that keeps a stall from failing a child process. */
struct child_excuse storage_excuse(struct storage *st);

/* Returns the errno of the last test whether state_dir is writable, or 0. */
int storage_state_dir_error(const struct storage *st);

/* Call it once a second. */
void storage_tick(struct storage *st, struct file_poller *poller);

void storage_report_problems(const struct storage *st, struct problems *list);

#endif
