/* A worker's Redis connection for rate limits. After an error or redis.timeout, queries fail at
 * once until a probe succeeds. Probes back off exponentially. hiredis is not used because it
 * aborts the process on an unsolicited reply. */
#ifndef DATA_MIDDLEWARE_REDIS_H
#define DATA_MIDDLEWARE_REDIS_H

#include "base/list.h"
#include "base/mono.h"
#include "config/config.h"
#include "data/io/link.h"
#include "data/io/timers.h"

struct evbuffer;
struct loop;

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

enum redis_state {
	REDIS_UNUSED, /* no limit uses Redis */
	REDIS_NEW,    /* connecting; queries wait */
	REDIS_UP,
	REDIS_DOWN,
};

struct redis {
	struct loop *loop;
	const struct config *config;
	enum redis_state state;
	struct link link; /* closed during backoff */
	struct addr addr; /* the server address in use */
	struct mono connecting_since;
	unsigned attempts; /* selects among the addresses of a host name */
	bool is_connected;
	unsigned setup_replies; /* still expected for AUTH and SELECT */
	struct evbuffer *in, *out;
	struct timer timer; /* backoff or timeout */
	struct list pending;
	uint64_t sent, answered; /* sequence numbers, including cancelled queries */
	struct mono last_reply;	 /* or when an idle connection got a query */
	struct redis_query probe;
	uint64_t pause_ms;
	struct mono up_since;
	bool outage_reported;
};

/* Initialises the client, or returns false if out of memory. Release it only when no query is
 * pending. */
bool redis_init(struct redis *r, struct loop *loop);
void redis_release(struct redis *r);

/* Applies configuration changes and sends the batched queries. Call it once per loop iteration. */
void redis_run(struct redis *r);

/* Queues a query. Returns false, without a callback, if Redis is unavailable. */
bool redis_submit(struct redis *r, struct redis_query *q);

/* Cancels a query if it is pending. */
static inline void redis_cancel(struct redis_query *q)
{
	list_del(&q->pending);
}

#endif
