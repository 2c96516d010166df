/* Accepts connections on a worker's listening sockets, and pauses when capacity runs out. */
#ifndef DATA_WORKER_LISTENER_H
#define DATA_WORKER_LISTENER_H

#include "base/list.h"
#include "base/mono.h"

#include <stdbool.h>
#include <stddef.h>

struct worker;

struct listeners {
	struct list all;
	bool paused;
	bool short_of; /* paused for lack of descriptors or memory */
	bool reported; /* WORKER_EVENT_PAUSED was sent, WORKER_EVENT_RESUMED not yet */
	struct mono last_pause;
};

/* Watches the first generation's sockets. Returns false if out of memory. */
bool listeners_init(struct worker *w);
void listeners_release(struct worker *w);

/* Watches the newest generation's sockets. Removed ones keep serving until they are released.
 * Returns false if out of memory; call it again later. */
bool listeners_update(struct worker *w);

/* Accepts the backlog of one socket and stops using it. */
void listeners_remove(struct worker *w, uint32_t number);

/* Accepts all backlogs as far as capacity allows, because closing would reset them. */
void listeners_accept_waiting(struct worker *w);

/* Tests whether a client waits to be accepted. Costs a system call for each socket. */
bool listeners_have_waiting(const struct worker *w);

/* Stops accepting permanently. The control thread closes the sockets. */
void listeners_stop(struct worker *w);

/* Pauses accepting because of an errno, or with 0 because of limits.connections. */
void listeners_pause(struct worker *w, int error);

/* Resumes accepting if there is capacity. */
void listeners_resume(struct worker *w);

#endif
