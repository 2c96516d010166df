/* The event log, and the output of the access log. Each goes to stderr, syslog or a file.
 *
 * Only the control thread may log (and main, before the workers start). Workers update counters
 * and write access records instead. After log_start(), no function waits for storage unless it
 * says so.
 *
 * Text:  2026-11-23T16:21:05.123Z notice health: aegis/aegis-02 is DOWN: connect refused (3/3), 1 server left
 * JSON:  {"time":…,"level":"notice","area":"health","message":…, further fields}
 * Callers must escape client input with lib/textbuf. The log also escapes control bytes as \xNN, so a
 * message cannot split or forge a line. */
#ifndef LOG_LOG_H
#define LOG_LOG_H

#include "base/mono.h"
#include "log/settings.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Opens the targets. Until then, text goes to stderr at level info. Returns 0, or an errno with
 * the file's name in *ret_what. */
int log_open(const struct config_log *conf, const char **ret_what);

/* Hands the log files to threads of their own. Call it after the last fork() and after dropping
 * privileges. Returns 0 or an errno. */
int log_start(void);

/* Writes the queued lines, and waits for storage at most 10 s for each log. */
void log_close(void);

/* Tests whether a reload could open the targets, or sets `why`. It waits for storage. Any thread. */
bool log_check(const struct config_log *conf, char *why, size_t why_size);

/* Prepares the targets for a reload, after log_check(). Pass the result to log_commit() or
 * log_roll_back(). Returns NULL with `why` set on failure. */
struct log_next;
struct log_next *log_prepare(const struct config_log *conf, char *why, size_t why_size);
void log_commit(struct log_next *next);
void log_roll_back(struct log_next *next); /* NULL is allowed */

/* Reopens the log files, for SIGUSR1. If that fails, the old file stays in use. */
void log_reopen(void);

/* Reopens the files that were rotated. A process that no longer gets SIGUSR1 calls this once a
 * second. */
void log_follow(void);

/* Reports the results of the threads. Call it once a second. */
void log_tick(void);

/* Returns when the current write to the access log, or else the event log, began; or zero. */
struct mono log_busy_since(bool access);

bool log_enabled(enum config_log_level level);

/* `area` is a static word: "health", "admin", "listener", "limits", "config", "stop" … */
void log_error(const char *area, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void log_warning(const char *area, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void log_notice(const char *area, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void log_info(const char *area, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void log_debug(const char *area, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Returns the prefix that marks a startup message on stderr as an error for journald, or "". */
const char *log_error_mark(void);

/* Returns why the last write or reopening of the access log, or else the event log, failed; or NULL. */
const char *log_write_error(bool access);

/* log_access() buffers one line, given without its newline. Flush after each batch. */
bool log_access_enabled(void);
void log_access(const char *line, size_t n);
void log_access_flush(void);
uint64_t log_access_lost(void);			   /* lines dropped since the start */
enum config_access_format log_access_format(void); /* never ACCESS_FORMAT_UNSET */

/* "2026-11-23T16:21:05.123Z", RFC 3339, UTC. */
enum { LOG_TIME_MAX = 32 };
const char *log_time(uint64_t wall_us, char buf[LOG_TIME_MAX]);
uint64_t log_wall_us(void);

/* Sends syslog lines through the relay. Call it right after broker_turn_on(). Returns 0 or an errno. */
int log_use_keeper(void);

#endif
