/* Limits how often the servers of a backend get a request again after one of them has failed it. Only
 * wasted retries cost budget, so healthy servers can take over any number of requests from a broken
 * one. While retries are likely to be wasted, they are paid in advance and refunded on success.
 *
 * The budget holds 20 retries. It gains one per second, and one per ten requests. All workers share
 * it through relaxed atomics. Both structs start zeroed. */
#ifndef OVERLOAD_RETRY_BUDGET_H
#define OVERLOAD_RETRY_BUDGET_H

#include "base/mono.h"

#include <stdatomic.h>

struct retry_budget {
	_Atomic uint64_t _full_at_us; /* when time alone has refilled it; 0: it is full */
	_Atomic uint64_t _failing;    /* a bit for each server that failed since the last success */
};

/* The retries of one request. */
struct retry_account {
	uint8_t _made, _paid;
};

struct retry_failure {
	unsigned server, n_servers; /* an index among the usable servers */
	bool is_close;		    /* the server closed the connection without a response */
	bool can_retry;		    /* nothing but the budget prevents a retry */
};

/* Records a failed attempt. Returns true if the request is to be retried. */
bool retry_budget_fail(struct retry_budget *b, struct retry_account *account,
	struct retry_failure failure, struct mono now);

/* Records a response that needs no retry. */
void retry_budget_succeed(struct retry_budget *b, struct retry_account *account, struct mono now);

/* Tests whether retry_budget_succeed() can be skipped. Healthy traffic thus only reads the budget. */
static inline bool retry_budget_is_idle(const struct retry_budget *b)
{
	return (atomic_load_explicit(&b->_full_at_us, memory_order_relaxed) |
		       atomic_load_explicit(&b->_failing, memory_order_relaxed)) == 0;
}

#endif
