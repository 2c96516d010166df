/* A thread that writes one log file, so that stalled storage delays nothing else. Lines wait in a
 * bounded queue. Only the control thread calls these functions. Internal to src/log. */
#ifndef LOG_WRITER_H
#define LOG_WRITER_H

#include "base/mono.h"
#include "log/sink.h"

struct log_writer;

enum { LOG_QUEUE_FULL = -1 };

enum log_request {
	LOG_OPEN,   /* open the path, and report only a failure */
	LOG_REOPEN, /* the same, and report a success too */
	LOG_FOLLOW, /* LOG_OPEN, if the file was rotated */
	LOG_REQUESTS
};

/* What happened since the last log_writer_collect(). */
struct log_writer_news {
	uint64_t lost;	  /* lines */
	bool is_failing;  /* the queue has not been written in full since the last loss */
	int error;	  /* of that loss: as in struct log_sink, or LOG_QUEUE_FULL */
	bool has_opened;  /* a request is complete, so the next two members apply */
	bool is_reported; /* it was a LOG_REOPEN */
	int open_error;
};

/* Starts the thread, which takes over the descriptor of `sink`. A sink without one needs LOG_OPEN.
 * `name` is the thread's. Returns NULL and sets errno on failure. */
struct log_writer *log_writer_new(
	const struct log_sink *sink, const char *name, size_t queue_bytes);

/* Queues whole lines. If they are lost, they count as `weight` lines, or as their number if that is 0. */
void log_writer_add(struct log_writer *w, const char *lines, size_t n, uint64_t weight);

/* Queues a request behind the lines so far, unless the same one is still waiting. */
void log_writer_request(struct log_writer *w, enum log_request request);

struct log_writer_news log_writer_collect(struct log_writer *w);

/* Returns when the current write or open began, or zero if the thread is idle. */
struct mono log_writer_busy_since(const struct log_writer *w);

/* Lets the thread write the queue and exit, and waits for that at most `wait_ms`. Returns whether it
 * has exited. May be repeated until it returns true. Nothing may be queued afterwards. */
bool log_writer_finish(struct log_writer *w, unsigned wait_ms);

/* Frees a writer that has finished. */
void log_writer_free(struct log_writer *w);

#endif
