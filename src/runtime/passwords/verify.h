/* Verifies passwords on a separate thread, because a password hash would block a worker for tens
 * of milliseconds. The thread has a low priority and a bounded queue, so a login flood costs at
 * most one CPU.
 *
 * A client's identical logins share one verification and its valid result, whichever workers
 * receive them. Any other login must pass the client's throttle and the queue. Only then does the
 * thread skip the hash for a password that it has found valid for another client.
 *
 * The caches and the delay reveal a result to a client that does not wait for it. The caller must
 * therefore report a wrong password even if its client has left.
 *
 * The daemon creates and frees the verifier while its thread is not running. Any thread may call
 * verifier_ask() and verifier_claim_failure(). */
#ifndef RUNTIME_PASSWORDS_VERIFY_H
#define RUNTIME_PASSWORDS_VERIFY_H

#include "config/users.h"
#include "mailbox/mailbox.h"
#include "ratelimit/sources.h"
#include "runtime/passwords/login_cache.h"

#include <stdbool.h>
#include <stdint.h>

enum {
	VERIFY_WAITING_MAX = 64,
	VERIFY_PASSWORD_MAX = 512, /* the limit of crypt(3), including the NUL */
};

struct verifier;

struct verify_question {
	struct mailbox *to;
	/* The password is shorter than VERIFY_PASSWORD_MAX. It is copied, and wiped afterwards. An
	 * unknown user is rejected after the same delay as a wrong password. */
	struct credentials credentials;
	const struct addr *client; /* NULL: always hash the password, and share nothing */
	struct sources *throttle;  /* NULL: the attempt has been counted already */
	uint64_t source;	   /* the client's key in `throttle` */
	struct mono now;
};

enum verify_status {
	VERIFY_QUEUED,	  /* a new verification has started */
	VERIFY_JOINED,	  /* the client's identical login is already being verified */
	VERIFY_CACHED,	  /* the client's identical login was valid */
	VERIFY_THROTTLED, /* the client has tried too many passwords */
	VERIFY_BUSY,	  /* the queue is full or memory is short */
};

struct verify_reply {
	enum verify_status status;
	/* QUEUED and JOINED: `to` gets one WORKER_VERIFIED command with this tag, however often it
	 * has joined. */
	uint64_t tag;
	struct mono until; /* CACHED: the expiry */
	uint64_t wait_us;  /* THROTTLED: the time until the next attempt is allowed */
};

struct verifier *verifier_new(void);	/* NULL: out of memory or descriptors */
void verifier_free(struct verifier *v); /* accepts NULL */

void *verifier_run(void *v); /* the thread's main function; returns after verifier_stop() */
void verifier_stop(struct verifier *v);

struct verify_reply verifier_ask(struct verifier *v, const struct verify_question *q);

/* Returns true for the first caller with this tag, so that the workers count a shared failure once.
 * A caller that is hundreds of verifications late may also get true. */
bool verifier_claim_failure(struct verifier *v, uint64_t tag);

#endif
