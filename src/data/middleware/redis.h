/* A worker's Redis connection for rate limits. After an error or redis.timeout, queries fail at
 * once until a probe succeeds. Probes back off exponentially. hiredis is not used because it
 * aborts the process on an unsolicited reply. */
#ifndef DATA_MIDDLEWARE_REDIS_H
#define DATA_MIDDLEWARE_REDIS_H

#include "data/http/middleware.h"

struct redis;

enum { REDIS_KEY_BYTES = 16, REDIS_NO_REPLY = -1 };

/* A request for one token. The caller owns it, initialises `pending`, and sets key, limit and cb. */
struct redis_query {
	struct list pending;
	uint64_t number;
	struct mono since;
	uint8_t key[REDIS_KEY_BYTES]; /* the same on all nodes */
	const struct config_request_limit *limit;
	/* Gets 0 if admitted, the time to wait if not, or REDIS_NO_REPLY. May query again or free
	 * `q`. */
	void (*cb)(struct redis_query *q, int64_t wait_us);
};

/* Creates the client of one worker, or returns NULL if out of memory. */
void *redis_new(const struct middleware_deps *deps);

/* Frees the client. No query may be pending. */
void redis_free(void *client);

/* Applies configuration changes and sends the batched queries. Call it once per loop iteration. */
void redis_run(void *client);

/* Queues a query. Returns false, without a callback, if Redis is unavailable. */
bool redis_submit(struct redis *r, struct redis_query *q);

/* Cancels a query if it is pending. */
static inline void redis_cancel(struct redis_query *q)
{
	list_del(&q->pending);
}

#endif
