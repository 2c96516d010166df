/* The system calls for a log. If a pipe, terminal or socket is full, lines are dropped and counted.
 * A file can block. Internal to src/log. */
#ifndef LOG_SINK_H
#define LOG_SINK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum log_sink_kind { LOG_SINK_OFF, LOG_SINK_FD, LOG_SINK_SYSLOG };

struct log_sink {
	enum log_sink_kind kind;
	int fd;
	char *path;   /* NULL: not a file; owned */
	int priority; /* syslog priority of the next lines */
	uint64_t
		weight; /* the number of lines that each of the next lines counts as, if syslog loses it */
	int error;	  /* errno of the last drop; 0 if the reader was too slow */
	int reopen_error; /* errno of the last reopening, or 0 */
	bool is_access;
	bool is_queue_full; /* the relay to syslog did not accept the last line */
	bool torn;	    /* the last line was written only in part */
	bool is_file;	    /* it has a path, or stderr is a regular file */
	bool is_regular;    /* the path names a regular file, and not a pipe or a terminal */
	bool journal;	    /* journald reads it and understands a <priority> prefix */
};

/* Opens "off", "syslog", "stderr" or a path. Returns 0 or an errno. */
int log_sink_open(struct log_sink *s, const char *target);

/* Does the same without touching a file. A path needs log_sink_reopen(), and stderr is not examined. */
int log_sink_init(struct log_sink *s, const char *target);

/* Returns the errno that opening the target would give, or 0. Creates nothing. */
int log_sink_check(const char *target);

void log_sink_close(struct log_sink *s); /* the sink then writes to stderr */

/* Returns whether `fd` is the stream that $JOURNAL_STREAM names. */
bool log_sink_is_journal(int fd);

/* Reopens the file. Returns 0, or an errno if the old file stays in use. */
int log_sink_reopen(struct log_sink *s);

/* Returns whether the path now names a different, writable file. */
bool log_sink_is_replaced(const struct log_sink *s);

/* Writes newline-terminated lines. Returns the number of lines dropped. */
size_t log_sink_write(struct log_sink *s, const char *lines, size_t n);

size_t log_count_lines(const char *p, size_t n);

/* Replaces a syslog socket from before broker_turn_on(). Returns 0 or an errno. */
int log_sink_use_keeper(struct log_sink *s);

#endif
