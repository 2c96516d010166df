/* Traffic accounting (doc/monitoring.md): collects the backends' byte counters, saves them in the
 * background and exchanges them with the other members. */
#ifndef CONTROL_MONITORING_TRAFFIC_TRAFFIC_H
#define CONTROL_MONITORING_TRAFFIC_TRAFFIC_H

#include "base/mono.h"
#include "control/core/process.h"
#include "textbuf/textbuf.h"

struct traffic;
struct traffic_report;

struct traffic_deps {
	struct event_base *base;
	const struct process *process;
	struct workers *workers;
	struct storage *storage;
	struct cluster *cluster;
};

/* Loads the saved totals. */
struct traffic *traffic_new(const struct traffic_deps *deps);

/* Saves the last bytes. Call after the workers have stopped. Accepts NULL. */
void traffic_free(struct traffic *t);

/* Call once a second. */
void traffic_tick(struct traffic *t, struct mono now);

/* Returns why the totals cannot be saved, or "". */
const char *traffic_error(const struct traffic *t);

/* Copies the current totals. Release with free(). Returns NULL if out of memory. */
struct traffic_report *traffic_report_new(struct traffic *t);

/* Write the next part of `show traffic` or its JSON form. Return false at the end. */
bool traffic_report_text(struct traffic_report *r, struct textbuf *out);
bool traffic_report_json(struct traffic_report *r, struct textbuf *out);

#endif
