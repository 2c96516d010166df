/* The destination of one log. Once threads may start, a file is written by a thread of its own
 * (writer.h). Pipes, terminals and sockets are written directly. Internal to src/log. */
#ifndef LOG_TARGET_H
#define LOG_TARGET_H

#include "log/writer.h"

struct log_target {
	struct log_sink sink;	   /* with a writer, it only describes the target */
	struct log_writer *writer; /* NULL: written directly */
	struct log_target *next;   /* among the replaced targets */
	uint64_t lost;		   /* lines that are not reported yet */
	bool is_failing;	   /* the last lines were dropped */
	bool has_reopened;	   /* for the caller to report and reset */
	bool has_failed_to_open;   /* likewise; sink.reopen_error has the cause */
};

/* Starts the thread if the target is a file. Returns 0 or an errno. */
int log_target_start(struct log_target *t, bool is_access);

/* Writes or queues whole lines. See log_writer_add() for `weight`. */
void log_target_write(struct log_target *t, const char *lines, size_t n, uint64_t weight);

/* Opens the file again, at once or on the thread. */
void log_target_request(struct log_target *t, enum log_request request);

/* Updates `t` with the thread's results. */
void log_target_collect(struct log_target *t);

/* Returns why the last lines were dropped. `slow_reader` is the wording for a full pipe or socket. */
const char *log_target_cause(const struct log_target *t, const char *slow_reader);

/* Writes the queued lines and closes the target, which then writes to stderr. Returns false if that
 * takes longer than `wait_ms`; the call can then be repeated. */
bool log_target_close(struct log_target *t, unsigned wait_ms);

#endif
