/* A fixed-size ring of recent state changes, for `show events` and the dashboard. */
#ifndef CONTROL_CORE_EVENT_LOG_H
#define CONTROL_CORE_EVENT_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct event_record {
	uint64_t wall_us;
	char text[224];
	bool is_routine;
};

struct event_log;

struct event_log *event_log_new(size_t capacity);
void event_log_free(struct event_log *e);

/* Appends one line, truncated to fit. A full log drops its oldest entry. */
void event_log_add(struct event_log *e, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Appends an event of which tools such as fail2ban can cause thousands. These take at most an eighth of the log,
 * and then replace each other. */
void event_log_add_routine(struct event_log *e, const char *text);

size_t event_log_count(const struct event_log *e);

/* Returns an entry; 0 is the oldest. It is valid until the next event_log_add(). */
const struct event_record *event_log_at(const struct event_log *e, size_t i);

#endif
