/* Notifications about faults and their recoveries (doc/monitoring.md).
 *
 * Each node watches what it can see. The state of each condition and each target's queue are
 * cluster items, so they survive a restart, an upgrade and the loss of a node. One live node
 * delivers each queue. While no member has a target, nothing is watched or sent. */
#ifndef CONTROL_MONITORING_ALERTS_ALERTS_H
#define CONTROL_MONITORING_ALERTS_ALERTS_H

#include "base/mono.h"
#include "config/alerts.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/monitoring/alerts/notice.h"

#define ALERTS_BACKEND_FAILING "backend_failing"

struct alerts;

struct alerts_deps {
	struct event_base *base;
	const struct process *process;
	struct event_log *event_log;
	struct servers *servers;
	struct cluster *cluster;
	const char *program; /* the daemon, beside which its helper is installed */
	const struct problem_source *problems;
	const struct member_servers *member_servers; /* may be NULL */
};

struct alerts *alerts_new(const struct alerts_deps *deps);

/* Aborts deliveries in progress, which stay queued. Accepts NULL. */
void alerts_free(struct alerts *a);

/* Loads the targets of a new configuration. */
void alerts_configure(struct alerts *a);

/* Evaluates the conditions and starts deliveries. Call once a second. */
void alerts_tick(struct alerts *a, struct mono now);

/* Report a condition of another subsystem, such as kind "renewal_failing" with a host name as its
 * subject. `text` is one sentence and may contain outside text. All strings are copied.
 *
 * The alert is sent at once. The recovery is sent after a node has cleared the condition and no
 * live node still has it raised. Repeated calls send nothing, and neither does clearing a
 * condition that is not firing. Raise it again within 10 minutes of a restart, or it ends. */
void alerts_raise(struct alerts *a, const char *kind, const char *subject,
	enum alert_severity severity, const char *text);
void alerts_clear(struct alerts *a, const char *kind, const char *subject, const char *text);

/* Returns the alerts.down_for in force, which may be another member's or the default. */
uint64_t alerts_down_for_ms(const struct alerts *a);

bool alerts_is_firing(const struct alerts *a, const char *kind, const char *subject);

/* Iterates over the cluster's firing alerts. Start with *cursor = 0. */
bool alerts_next_firing(const struct alerts *a, size_t *cursor, struct notice *ret);

struct alerts_target_status {
	const struct config_alert_target *conf;
	const char *sender; /* the node that delivers, or NULL; valid until the next cluster call */
	size_t queued;
	uint64_t sent, failed, dropped; /* by this process */
	bool is_stopped;   /* this node no longer retries, because the error is permanent */
	const char *error; /* of this node's last attempt, or NULL */
};

/* Count and describe the targets of this node. */
size_t alerts_targets(const struct alerts *a);
void alerts_target_status(struct alerts *a, size_t i, struct alerts_target_status *ret);

/* Adds the faults of the targets to `list`. */
void alerts_report_problems(struct alerts *a, struct problems *list);

struct alerts_test;

/* Sends a test message from this node to target `i`, bypassing the queue. Calls `done` once from
 * the loop; `error` is NULL on success. Returns NULL if the delivery cannot start. */
struct alerts_test *alerts_test_start(struct alerts *a, size_t i,
	void (*done)(void *arg, const char *error), void *arg, char *why, size_t why_size);

/* Aborts the test if it is still running. Accepts NULL. */
void alerts_test_free(struct alerts_test *test);

#endif
