/* Passes the requests that a stop or an upgrade has cut to the next process, through the file
 * `last-stop` in state_dir. They fail just before the exit, so no command could show them
 * otherwise. */
#ifndef CONTROL_MONITORING_FAILURES_LAST_STOP_H
#define CONTROL_MONITORING_FAILURES_LAST_STOP_H

#include "control/core/process.h"
#include "control/monitoring/failures/table.h"

#include <limits.h>

/* Writes the file at exit, if there were such requests. Errors are ignored. */
void last_stop_save(const struct failure_table *t, const struct process *process, uint64_t now_ms);

enum { LAST_STOP_BYTES_MAX = 8192 };

struct last_stop {
	char path[PATH_MAX];
	uint8_t bytes[LAST_STOP_BYTES_MAX];
	size_t n; /* 0: there was no file */
};

void last_stop_init(struct last_stop *l, const char *state_dir);

/* Reads the file and removes it. Poll it, because the old process of an upgrade exits at any time.
 * Any thread. */
void last_stop_read(struct last_stop *l);

/* Adds the failures that were read to the table. */
void last_stop_load(const struct last_stop *l, struct failure_table *t, uint64_t now_ms);

#endif
