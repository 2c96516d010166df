/* The messages by which a node compares an application with its copy on another node, the partner
 * (doc/internals/protocol.md#outlier-detection). */
#ifndef OUTLIER_MESSAGE_H
#define OUTLIER_MESSAGE_H

#include "base/wire.h"
#include "outlier/counts.h"
#include "outlier/page.h"

enum {
	OUTLIER_PATTERN_SIZE = 256,
	OUTLIER_MESSAGE_MAX = 48 + OUTLIER_PATTERN_SIZE + OUTLIER_HOST_SIZE + OUTLIER_PATH_SIZE,
};

/* The outcome of a test request. The numbers are part of the cluster protocol. */
enum outlier_result {
	OUTLIER_UNTESTED, /* also after a failed connect, which is left to the health checks */
	OUTLIER_TEST_PASSED,
	OUTLIER_TEST_FAILED,
	OUTLIER_TEST_TIMED_OUT,
};

struct outlier_query {
	uint64_t stamp; /* the sender's clock, which the reply repeats */
	bool wants_lease;
	bool wants_test;
	bool is_confirmed;   /* the lease is for a server that fails or ignores test requests */
	uint32_t max_age_ms; /* a test that began this recently will do */
	struct outlier_page page; /* for the test; its history and host id are not sent */
	/* The caller sets the other members. */
	uint16_t backend; /* the reply repeats it */
	uint64_t route;	  /* a digest of the partner's listener name and of the route */
	uint64_t servers; /* a digest of the servers' addresses; 0: they are node-local */
	char pattern[OUTLIER_PATTERN_SIZE]; /* a host pattern of the route */
};

struct outlier_reply {
	uint64_t stamp;
	uint16_t backend;
	bool grants_lease;
	enum outlier_result result; /* of the last test */
	uint32_t age_ms, took_ms;   /* both from the start of that test */
	uint16_t status;	    /* of its response; 0: unknown */
	uint32_t page;		    /* the id of its page; 0: "/" of an unknown host */
	uint16_t in_service;
	bool is_broken;				/* none of those servers works */
	uint32_t totals[OUTLIER_SHARED_COUNTS]; /* of the servers in service; they wrap around */
};

void outlier_query_write(struct wire_writer *w, const struct outlier_query *q);
void outlier_reply_write(struct wire_writer *w, const struct outlier_reply *r);

/* Return false if the message is malformed or of another version. Further bytes are ignored. */
bool outlier_query_read(struct span message, struct outlier_query *ret);
bool outlier_reply_read(struct span message, struct outlier_reply *ret);

#endif
