/* A worker's part in outlier detection. It counts how each attempt at a server ends, alerts the control
 * thread to bad ones, and decides which requests move to a sibling. */
#ifndef DATA_PROXY_OUTCOME_H
#define DATA_PROXY_OUTCOME_H

#include "data/proxy/context.h"

/* Tests for a request that changes nothing, and can therefore be repeated. */
static inline bool outcome_is_read(const struct http_request *r)
{
	return (r->method <= HTTP_HEAD || r->method == HTTP_OPTIONS) &&
	       r->body.kind == HTTP_BODY_NONE;
}

/* Starts watching an attempt. */
static inline void outcome_begin(struct http_exchange *x)
{
	x->review_at = mono_add_ms(x->active, OUTLIER_LATE_MS);
}

static inline enum outlier_class outcome_class(const struct http_exchange *x)
{
	return x->proxy->dispatch.choice.client == BALANCER_READ ? OUTLIER_READ : OUTLIER_WRITE;
}

static inline void outcome_count_served(struct http_exchange *x)
{
	struct loop *loop = x->conn->loop;
	counter_t *counts = loop->counters->outcomes[x->assigned.server_id].counts;

	counter_add(&counts[OUTLIER_SERVED + outcome_class(x)], 1);
	counter_add(&counts[OUTLIER_SERVED_US], loop_now(loop).us - x->active.us);
}

/* The slow paths of the next two functions. */
bool outcome_unusual_response(struct http_exchange *x, unsigned status);
void outcome_stop_waiting(struct http_exchange *x);

/* Counts a final response. Returns true if it must be dropped, and the request moved. */
static inline bool outcome_response(struct http_exchange *x, unsigned status)
{
	x->review_at = MONO_NEVER;
	if (status >= 500 || x->outcome.gauge || x->outcome.is_trial || !x->assigned.holds_slot)
		return outcome_unusual_response(x, status);
	outcome_count_served(x);
	return false;
}

/* Stops watching an attempt. Call it before the exchange selects another server. */
static inline void outcome_end(struct http_exchange *x)
{
	x->review_at = MONO_NEVER;
	if (x->outcome.gauge)
		outcome_stop_waiting(x);
}

/* Counts an attempt that ends without a response, if `reason` is the server's fault. */
void outcome_fail(struct http_exchange *x, enum end_reason reason);

/* Looks at a waiting request at x->review_at. Returns true if it must move. */
bool outcome_review(struct http_exchange *x);

/* Tests whether a request without a response may leave its server, and has somewhere to go. */
bool outcome_may_move(struct http_exchange *x);

#endif
