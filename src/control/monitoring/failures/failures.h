/* The recent failed requests and connections of this node and, on demand, of the other members. It is
 * the source of `show failures`, `diagnose` and the dashboard, and logs the first failure of each kind. */
#ifndef CONTROL_MONITORING_FAILURES_FAILURES_H
#define CONTROL_MONITORING_FAILURES_FAILURES_H

#include "base/list.h"
#include "control/core/process.h"
#include "control/monitoring/failures/table.h"
#include "textbuf/textbuf.h"

#include <jansson.h>

struct failures;
struct file_poller;

struct failures_deps {
	struct event_base *base;
	const struct process *process;
	struct cluster *cluster;
	/* Decides failure_row.is_fault for a row of this node, from the statistics. */
	bool (*is_fault)(void *arg, const struct failure_row *row);
	/* Sets the clue of this node's failure, if the state of its server gives one. */
	void (*find_clue)(void *arg, struct failure *f);
	void *arg;
};

struct failures *failures_new(const struct failures_deps *deps);
void failures_free(struct failures *f);

/* Looks for the failures that the previous process has left. Call it once a second. */
void failures_tick(struct failures *f, struct file_poller *poller);

/* Counts the failures that a worker has reported. */
void failures_on_report(struct failures *f, const struct failure *all, size_t n);

/* Catches the failure of one connection that this node makes to itself, which is then not counted. */
struct failure_trap {
	struct list link;
	struct addr client;
	struct failure caught; /* count 0: none */
};
void failures_set_trap(struct failures *f, struct failure_trap *trap, const char *listener);

/* Returns how many traps were set for a listener. `listener` above is NULL for another node's. */
uint64_t failures_traps_set(const struct failures *f, const char *listener);

/* Ends a trap, unless it is still zeroed. A failure that is reported shortly afterwards is not counted either. */
void failures_clear_trap(struct failures *f, struct failure_trap *trap);

/* Asks the live members for their failures, and later calls `done` once from the loop. A member that
 * does not reply is given up after 1.5 s. */
struct failures_waiter {
	struct list link; /* cancel with list_del() */
	void (*done)(void *arg);
	void *arg;
};
void failures_collect(struct failures *f, struct failures_waiter *waiter);

/* Asks the members in the background, unless that was done in the last 2 s. */
void failures_refresh(struct failures *f);

struct failure_item {
	struct failure_row row;
	const char *node; /* valid until the loop runs again */
	bool is_local;
};

/* Lists this node's failures and those that the members have sent, newest first. `host` is normalised,
 * or NULL for all. With `or_unknown`, failures without a host are included. The caller frees the list.
 * Returns NULL if out of memory. */
struct failure_item *failures_list(
	const struct failures *f, const char *host, bool or_unknown, size_t *ret_n);

/* Returns this node's own failures. */
const struct failure_table *failures_table(const struct failures *f);

/* Returns the name of the i-th member that is down or did not reply to the last query, or NULL. *ret_why
 * continues a sentence about it, such as "is dead". */
const char *failures_missing(const struct failures *f, size_t i, const char **ret_why);

/* output.c: formats failures_list(). Out of memory, they return NULL or set out->failed. */
json_t *failures_json(const struct failures *f, const char *host);
void failures_text(const struct failures *f, const char *host, struct textbuf *out);

/* Appends a line such as "3 requests got 502 (server_reset) on lb-01, last 4 s ago", without its end. */
void failure_item_summary(const struct failure_item *item, struct textbuf *out);

#endif
