/* The old process's side of a hot upgrade (handoff_channel.h has the protocol). It starts the
 * program on disk and passes it the sockets and state. If the new process fails before it is
 * ready, it is killed and this one keeps serving. Changes are refused during the handoff, so
 * that none is lost. */
#ifndef CONTROL_LIFECYCLE_UPGRADE_H
#define CONTROL_LIFECYCLE_UPGRADE_H

#include "base/list.h"
#include "runtime/sockets.h"

struct upgrade;

struct upgrade_deps {
	struct event_base *base;
	struct process *process;
	struct event_log *events;
	struct store *store;
	struct workers *workers;
	struct cluster *cluster;
	struct state *state;
	const struct acme *acme; /* may be NULL */
	struct vip *vip;	 /* NULL without VIPs */
	struct mirror *mirror;
	const struct services *services;
	const struct handoff_deps *handoff;
	/* Passes each listening socket to `give`. Returns the first nonzero result. */
	int (*each_socket)(void *arg, sockets_give *give, void *give_arg);
	/* The new process is serving, so this one must drain. */
	void (*handed_over)(void *arg, sockets_is_taken *is_taken, const void *taken);
	/* Returns whether any newer process still serves. Asked when the direct successor dies. */
	bool (*has_live_successor)(void *arg);
	void *arg;
};

/* Borrows `program`, a path, and `argv`. */
struct upgrade *upgrade_new(
	const struct upgrade_deps *deps, const char *program, char *const *argv);

/* Accepts NULL. */
void upgrade_free(struct upgrade *u);

struct upgrade_waiter {
	struct list waits;
	/* On success `why` is NULL and `pid` is the new process. */
	void (*done)(void *arg, const char *why, int pid);
	void *arg;
};

/* Starts an upgrade. `who` is for the log. `waiter` may be NULL, and may be called before this
 * returns. */
void upgrade_request(struct upgrade *u, const char *who, struct upgrade_waiter *waiter);

/* Returns why the last upgrade failed, or NULL. Accepts NULL. */
const char *upgrade_failure(const struct upgrade *u);

/* Kills a new process that is not ready yet. */
void upgrade_cancel(struct upgrade *u);

/* Cancels a wait. The upgrade continues. */
static inline void upgrade_cancel_wait(struct upgrade_waiter *waiter)
{
	list_del(&waiter->waits);
}

#endif
