/* The control thread's access to the worker threads: commands, counter totals and stall detection. */
#ifndef CONTROL_CORE_WORKERS_WORKERS_H
#define CONTROL_CORE_WORKERS_WORKERS_H

#include "control/core/process.h"
#include "control/core/workers/unlisted_proxies.h"
#include "control/core/workers/watchdog.h"
#include "mailbox/mailbox.h"
#include "ring/ring.h"
#include "runtime/counters.h"
#include "runtime/message.h"

struct worker_handle {
	struct counters *counters;
	struct mailbox *mailbox; /* receives worker commands */
	struct ring *access;	 /* access log records */
	struct watchdog watchdog;
};

/* The daemon sets the first four members, which are borrowed, and zeroes the rest. */
struct workers {
	const struct process *process;
	struct event_log *events;
	struct worker_handle *handles;
	size_t count;
	/* Added to the workers' counters, or NULL: the totals from before a hot upgrade, less those of
	 * a slot's earlier owners (modulo 2^64). */
	struct counters *inherited;
	unsigned paused;	   /* workers that are not accepting connections */
	char why_paused[128];	   /* the cause for the first of them */
	struct mono overload_ends; /* see memory.h */
	uint64_t overload_mib;	   /* the limit that last cost a client */
	char *redis_error;	   /* the last one logged; NULL while Redis is reachable */
	struct unlisted_proxies unlisted_proxies;
};

/* Frees the members that `workers` owns. */
void workers_release(struct workers *workers);

/* Sends each worker a copy of `command`. A copy that cannot be allocated is logged and lost. */
void workers_broadcast(struct workers *workers, const struct worker_command *command);
/* Gives a member's connection to one worker, or closes it. The signature is that of cluster_setup.on_connection. */
void workers_adopt_member(void *workers, int fd, const struct addr *from);
/* Makes each worker run a loop iteration, so that it picks up the newest snapshot and releases older ones. */
void workers_wake_all(struct workers *workers);
/* Returns false if a worker's loop has stalled, and logs each change. Call once a second. */
bool workers_check_progress(struct workers *workers, struct mono now, uint64_t since_last_us);

/* Record and log WORKER_EVENT_PAUSED or _RESUMED, _AUTH_FAILED and _REDIS. The caller frees the event. */
void workers_on_pause(struct workers *workers, const struct worker_event *r);
void workers_on_auth_failed(struct workers *workers, const struct worker_event *r);
void workers_on_redis(struct workers *workers, struct worker_event *r);

/* Sum a counter over all workers and earlier processes. `offset` is its offsetof() in struct counters, counters_listener,
 * counters_backend or counters_server. `listener` and `backend` index the current configuration; slots survive reloads. */
uint64_t workers_sum(const struct workers *workers, size_t offset);
uint64_t workers_sum_listener(const struct workers *workers, unsigned listener, size_t offset);
uint64_t workers_sum_backend(const struct workers *workers, unsigned backend, size_t offset);
uint64_t workers_sum_listener_slot(const struct workers *workers, unsigned slot, size_t offset);
uint64_t workers_sum_backend_slot(const struct workers *workers, unsigned slot, size_t offset);
uint64_t workers_sum_server(const struct workers *workers, uint32_t server_id, size_t offset);
/* Returns the monotonic time of the server's latest session, or 0 if it had none. */
uint64_t workers_last_session_s(const struct workers *workers, uint32_t server_id);

#endif
