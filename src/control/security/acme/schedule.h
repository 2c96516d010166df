/* When to order a certificate, and when to ask the CA about its renewal.
 *
 * A schedule belongs to one issued certificate, or to the lack of one. It is stored and shared
 * between nodes, and the later `updated_ms` wins. Times are Unix seconds; 0 means unset. The
 * functions are pure. */
#ifndef CONTROL_SECURITY_ACME_SCHEDULE_H
#define CONTROL_SECURITY_ACME_SCHEDULE_H

#include <stdbool.h>
#include <stdint.h>

enum { SCHEDULE_ERROR_SIZE = 1024 };

/* This error is stored and sent to other nodes only as text, so it is the same in every release. */
#define SCHEDULE_INTERRUPTED "the order was interrupted: its node stopped or became unreachable"

struct schedule {
	int64_t updated_ms;
	int64_t renew_at;   /* chosen in the CA's renewal window (ARI) */
	int64_t ask_at;	    /* the next request for that window */
	int64_t retry_at;   /* the end of the backoff */
	int64_t hold_until; /* the CA's Retry-After */
	int64_t failing_since;
	uint32_t attempts; /* orders started since the last success */
	uint32_t faults;   /* failed orders that do not count against the CA's limits */
	bool is_running;   /* the last attempt has no result, perhaps because its node died */
	bool is_forced;	   /* the operator asked for a renewal */
	char error[SCHEDULE_ERROR_SIZE];
};

/* The times of a certificate. All are 0 if there is none. */
struct schedule_validity {
	int64_t not_before, not_after, obtained;
};

/* Returns the time of the next order. It may be in the past. */
int64_t schedule_next_order(const struct schedule *s, struct schedule_validity v);

/* Records an attempt before it starts, so that a crash cannot skip the backoff. An earlier attempt
 * that has no result counts as failed. */
void schedule_start(struct schedule *s, int64_t now_ms);

/* Records the failure of an attempt. `kind` and `retry_after` come from aegislb-acme. `random`
 * spreads the retries of orders that the CA refused together. */
void schedule_fail(struct schedule *s, int64_t now_ms, const char *kind, const char *message,
	int64_t retry_after, uint32_t random);

/* Stops all orders for `seconds`, as the CA asked. */
void schedule_hold(struct schedule *s, int64_t now_ms, int64_t seconds);

void schedule_force(struct schedule *s, int64_t now_ms);

/* Returns whether a clock that was more than a day ahead has set the times. Its backoff could outlast
 * the certificate. */
bool schedule_is_from_future(const struct schedule *s, int64_t now_ms);

/* Merges another node's schedule for the same certificate. Returns whether `s` changed. */
bool schedule_merge(struct schedule *s, const struct schedule *other, int64_t now_ms);

/* Applies a renewal window (RFC 9773). A time chosen earlier stays if it is still inside. */
void schedule_set_window(
	struct schedule *s, int64_t now_ms, int64_t start, int64_t end, uint32_t random);

void schedule_ask_after(struct schedule *s, int64_t now_ms, int64_t seconds);

/* Returns whether the failures have lasted long enough to tell the operator. */
bool schedule_needs_attention(const struct schedule *s, struct schedule_validity v, int64_t now);

#endif
