/* A worker's part in outlier detection. It counts how each attempt at a server ends, and alerts the
 * control thread to bad ones. It never changes what happens to a request. */
#ifndef DATA_PROXY_OUTCOME_H
#define DATA_PROXY_OUTCOME_H

#include "data/proxy/context.h"

/* Keeps what is needed of the request, whose head is gone by the time of its response. */
void outcome_note_page(struct http_exchange *x, struct span bytes);

/* Starts watching an attempt. */
static inline void outcome_begin(struct http_exchange *x)
{
	x->review_at = mono_add_ms(x->active, OUTLIER_LATE_MS);
	x->outcome.is_overdue = false;
}

/* Counts a final response. */
void outcome_response(struct http_exchange *x, unsigned status);

/* The slow path of the next function. */
void outcome_stop_waiting(struct http_exchange *x);

/* Stops watching an attempt. Call it before the exchange selects another server. */
static inline void outcome_end(struct http_exchange *x)
{
	x->review_at = MONO_NEVER;
	if (x->outcome.gauge)
		outcome_stop_waiting(x);
}

/* Counts an attempt that ends without a response, if `reason` is the server's fault. */
void outcome_fail(struct http_exchange *x, enum end_reason reason);

/* Counts a request that still waits at x->review_at, and sets the next review. */
void outcome_review(struct http_exchange *x);

#endif
