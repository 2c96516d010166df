/* Runs the cluster.notify program once per event, one run at a time, without blocking. The
 * program gets its own process group, no arguments and no standard streams. Its environment has
 * AEGISLB_EVENT (member, vip or server), AEGISLB_NODE, AEGISLB_CLUSTER, AEGISLB_TIME and the
 * event's variables.
 *
 * Events beyond NOTIFIER_QUEUE_MAX are dropped and counted. VIP events go first and are never
 * dropped, but a newer one replaces a queued one for the same VIP. A run is killed after
 * NOTIFIER_RUN_MS. Failures are logged. A failed `taken` event is repeated, with growing pauses,
 * until it succeeds or a newer event for that VIP arrives. */
#ifndef CONTROL_CORE_NOTIFIER_H
#define CONTROL_CORE_NOTIFIER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { NOTIFIER_QUEUE_MAX = 64, NOTIFIER_VARS_MAX = 8, NOTIFIER_RUN_MS = 10000 };

struct event_base;
struct notifier;

/* An environment variable, without the AEGISLB_ prefix. A NULL value omits it.
 * src/keeper/programs.c lists the allowed names. */
struct notifier_var {
	const char *name, *value;
};

/* Borrows `program`, which may be NULL. */
struct notifier *notifier_new(
	struct event_base *base, const char *program, const char *node, const char *cluster);

/* Changes the program for future runs; a NULL program discards the queue. `n` may be NULL. */
void notifier_set_program(struct notifier *n, const char *program);

/* Does the same, but runs `command` with /bin/sh -c unless it is NULL. */
void notifier_configure(struct notifier *n, const char *program, const char *command);

/* Runs the event loop until the queue is empty or `limit_ms` has passed. Call at exit, when
 * nothing else uses the loop. Accepts NULL. */
void notifier_finish(struct notifier *n, unsigned limit_ms);

/* Leaves a running program alone. Accepts NULL. */
void notifier_free(struct notifier *n);

/* Queues a copy of the event. `vars` ends with a NULL name. `n` may be NULL. */
void notifier_add(struct notifier *n, const char *event, const struct notifier_var *vars);

/* Returns NULL unless a `taken` event for this VIP has yet to succeed. Otherwise describes its last
 * failure, or returns "" before the first. `n` may be NULL. */
const char *notifier_pending(const struct notifier *n, const char *vip);

/* Tests whether a `taken` event for this VIP is pending, or still running although it is outdated.
 * `n` may be NULL. */
bool notifier_is_taking(const struct notifier *n, const char *vip);

/* Gives up all `taken` events, because a new process now holds the VIPs. `n` may be NULL. */
void notifier_hand_over(struct notifier *n);

uint64_t notifier_dropped(const struct notifier *n);

#endif
