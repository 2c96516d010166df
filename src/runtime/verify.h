/* Verifies passwords on a separate thread, because a password hash would block a worker for tens
 * of milliseconds. The thread has a low priority and a bounded queue, so a login flood costs at
 * most one CPU.
 *
 * The daemon creates and frees the verifier while its thread is not running. Any thread may call
 * verifier_ask(). */
#ifndef RUNTIME_VERIFY_H
#define RUNTIME_VERIFY_H

#include "config/users.h"
#include "mailbox/mailbox.h"

#include <stdbool.h>
#include <stdint.h>

enum {
	VERIFY_WAITING_MAX = 64,
	VERIFY_PASSWORD_MAX = 512, /* the limit of crypt(3), including the NUL */
};

struct verifier;

/* One request. The result is sent to `to` as a WORKER_VERIFIED command with the same tag. */
struct verify_question {
	struct mailbox *to;
	uint64_t tag;
	const char *hash;     /* from the users file */
	struct span password; /* shorter than VERIFY_PASSWORD_MAX; copied, and wiped afterwards */
	bool known;	      /* false: an unknown user, rejected after the same delay */
};

struct verifier *verifier_new(void);	/* NULL: out of memory or descriptors */
void verifier_free(struct verifier *v); /* accepts NULL */

void *verifier_run(void *v); /* the thread's main function; returns after verifier_stop() */
void verifier_stop(struct verifier *v);

/* Queues a request. Returns false if the queue is full or memory is short. */
bool verifier_ask(struct verifier *v, const struct verify_question *q);

#endif
