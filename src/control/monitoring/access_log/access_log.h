/* Reads the workers' access records and writes one line for each, as key=value text, as JSON
 * or in Apache's combined format (doc/access-log.md). Client-supplied text is escaped. */
#ifndef CONTROL_MONITORING_ACCESS_LOG_ACCESS_LOG_H
#define CONTROL_MONITORING_ACCESS_LOG_ACCESS_LOG_H

#include "base/list.h"
#include "control/core/process.h"
#include "runtime/access_alarm.h"
#include "runtime/access_record.h"

struct access_log;

struct access_log_deps {
	struct event_base *base;
	const struct process *process;
	struct workers *workers;
	struct servers *servers;
	struct access_alarm *alarm; /* closed; the log opens it */
};

/* Call it before the workers start. Returns NULL if out of memory or descriptors. */
struct access_log *access_log_new(const struct access_log_deps *deps);

/* Frees the log. The workers must have stopped, and all watches must have been removed. */
void access_log_free(struct access_log *a);

/* Writes the records queued so far. */
void access_log_drain(struct access_log *a);

/* A subscription to records, owned by the subscriber. It works even without a configured log. */
struct access_watch {
	struct list node;
	bool (*wants)(struct access_watch *w, const struct access_record *r);
	bool json; /* the format of the lines */
	/* Receives each wanted record, without a newline. */
	void (*on_line)(struct access_watch *w, struct span line);
};

enum { ACCESS_WATCHES_MAX = 8 };

/* Adds a watch. Returns false if there are too many. */
bool access_log_watch(struct access_log *a, struct access_watch *w);
void access_log_unwatch(struct access_log *a, struct access_watch *w);

#endif
