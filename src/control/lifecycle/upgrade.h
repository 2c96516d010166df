/* The old process's side of a hot upgrade (handoff_channel.h has the protocol). It starts the
 * program on disk and passes it the sockets and state. If the new process fails before it is
 * ready, it is killed and this one keeps serving. Changes are refused during the handoff, so
 * that none is lost. */
#ifndef CONTROL_LIFECYCLE_UPGRADE_H
#define CONTROL_LIFECYCLE_UPGRADE_H

#include "base/list.h"
#include "control/core/process.h"
#include "runtime/sockets/sockets.h"

#include <jansson.h>

struct upgrade_deps {
	struct event_base *base;
	struct process *process;
	struct event_log *event_log;
	struct workers *workers;
	struct store *store;
	struct cluster *cluster;
	struct announcements *announcements;
	struct state *state;
	struct acme *acme;
	struct mirror *mirror;
	struct vip *vip;
	const char *program;
	/* These run the hooks of the same name in all subsystems. */
	void (*save)(void *arg, json_t *state);
	int (*each_socket)(void *arg, sockets_give *give, void *give_arg);
	void (*hand_over)(void *arg, sockets_is_taken *is_taken, const void *taken);
	void *arg;
};

struct upgrade *upgrade_new(const struct upgrade_deps *deps);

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
