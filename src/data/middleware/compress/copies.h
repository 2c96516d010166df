/* The store of bodies that repeat, each with a copy that a background thread has compressed at a high level. A key
 * only suggests a copy: it may be sent once the server's bytes have been compared with its `plain` bytes.
 * doc/internals/compression.md has the rules. Any thread. */
#ifndef DATA_MIDDLEWARE_COMPRESS_COPIES_H
#define DATA_MIDDLEWARE_COMPRESS_COPIES_H

#include "base/span.h"
#include "http/coding.h"

enum { COPIES_BODY_MAX = 8 << 20 };

struct copies;
struct copy;

/* What a response does for the store, or gets from it. */
enum copy_task {
	COPY_NOTHING,
	COPY_CHECKSUM,
	COPY_RECORD,  /* compute the checksum, and write the body to `plain` */
	COPY_COMPARE, /* compare the body with `plain`, and send `packed` if it is the same */
};

enum copy_outcome {
	COPY_ABORTED,
	COPY_WHOLE,   /* the task is done for the whole body */
	COPY_DIFFERS, /* from `plain` */
	COPY_LATE,    /* the server was too slow for a comparison */
};

/* One response's dealings with the store. */
struct copy_visit {
	/* Set by the caller. */
	uint64_t key;
	size_t length; /* of the body; at most COPIES_BODY_MAX */
	enum http_encoding encoding;
	enum copy_outcome outcome;
	uint32_t checksum;

	/* Set by copies_begin(). The bytes stay valid until copies_end(). */
	enum copy_task task;
	uint8_t *plain;
	struct span packed;
	struct copy *_copy;
};

/* Returns NULL if out of memory. The thread starts with the first body. */
struct copies *copies_new(void);

/* All visits must have ended. Accepts NULL. */
void copies_free(struct copies *all);

/* Chooses the task of a response. A new body may displace others to stay within the store's share of
 * `memory_limit`. With a limit of 0, none is added. */
void copies_begin(struct copies *all, struct copy_visit *v, uint64_t memory_limit);

/* Reports the outcome, and sets the task to COPY_NOTHING. Does nothing if it already is. */
void copies_end(struct copies *all, struct copy_visit *v);

/* Drops all copies. One that is being sent is freed afterwards. Accepts NULL. */
void copies_clear(struct copies *all);

#endif
