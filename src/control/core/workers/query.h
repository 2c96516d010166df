/* Asks all workers for a list, such as their sessions, and collects the replies. A worker that
 * takes longer than WORKER_QUERY_TIMEOUT_MS is counted as missing. */
#ifndef CONTROL_CORE_WORKERS_QUERY_H
#define CONTROL_CORE_WORKERS_QUERY_H

#include "runtime/message.h"

#include <stdbool.h>

enum { WORKER_QUERY_TIMEOUT_MS = 1000, WORKER_QUERIES_MAX = 8 };

struct worker_query;
struct worker_queries;

struct worker_queries_deps {
	struct event_base *base;
	struct workers *workers;
};

struct worker_queries *worker_queries_new(const struct worker_queries_deps *deps);

/* Frees the set. Each query must have been freed first. */
void worker_queries_free(struct worker_queries *all);

/* Takes ownership of a reply and adds it to its query, if that still waits. */
void worker_queries_on_reply(struct worker_queries *all, struct worker_event *r);

/* Sends a WORKER_LIST_ command to each worker, and later calls `done` once from the loop. Returns
 * NULL if out of memory or WORKER_QUERIES_MAX queries are running. */
struct worker_query *worker_query_start(struct worker_queries *all, struct worker_command command,
	void (*done)(void *arg), void *arg);

/* Cancels the query if it is running. Accepts NULL. */
void worker_query_free(struct worker_query *l);

/* Return the replies, which the query owns. */
size_t worker_query_replies(const struct worker_query *l);
const struct worker_event *worker_query_reply(const struct worker_query *l, size_t i);

/* Returns the number of workers that did not reply. */
size_t worker_query_missing(const struct worker_query *l);

#endif
