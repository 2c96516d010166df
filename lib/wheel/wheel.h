/*
 * Connection timeouts in a hashed timing wheel (Varghese and Lauck 1987, scheme 6). Adding, moving
 * and deleting cost O(1). A deadline more than one revolution away stays in its slot until due.
 *
 * Re-arm lazily: record activity in a timestamp, and let the callback add the timer again if the
 * connection was active. A timer never fires early, and fires less than one granularity late if
 * wheel_advance() is called that often. Not thread-safe.
 */
#ifndef WHEEL_WHEEL_H
#define WHEEL_WHEEL_H

#include "base/list.h"
#include "base/mono.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A timer. It is embedded in the caller's object, which must not move while it is armed. */
struct wheel_timer {
	struct list node;
	struct mono deadline;
};

struct wheel_slot {
	struct list timers;
	uint64_t earliest; /* no timer here is due before this tick */
};

struct wheel {
	struct wheel_slot *slots;
	size_t mask; /* slots - 1 */
	uint64_t granularity_us;
	uint64_t tick; /* the last tick that was processed */
	size_t armed;
};

/* Handles an expired, now disarmed timer. It may change any timer, and free its own. */
typedef void wheel_cb(struct wheel_timer *t, void *arg);

/* Initializes a wheel. `slots` is a power of two. Returns false if out of memory. */
bool wheel_init(struct wheel *w, size_t slots, uint64_t granularity_us, struct mono now);
void wheel_release(struct wheel *w); /* remaining timers do not fire */

static inline void wheel_timer_init(struct wheel_timer *t)
{
	list_init(&t->node);
	t->deadline = MONO_NEVER;
}

static inline bool wheel_is_armed(const struct wheel_timer *t)
{
	return !list_is_empty(&t->node);
}

/* Arms the timer or moves it. MONO_NEVER disarms it. */
void wheel_add(struct wheel *w, struct wheel_timer *t, struct mono deadline);
void wheel_del(struct wheel *w, struct wheel_timer *t); /* a disarmed timer is allowed */

static inline bool wheel_is_empty(const struct wheel *w)
{
	return w->armed == 0;
}

/* Returns a time before which no timer fires, at most one round ahead, or MONO_NEVER if none is armed. */
struct mono wheel_next(const struct wheel *w);

/* Calls cb for each expired timer, visiting each slot at most once. cb may be NULL if empty. */
void wheel_advance(struct wheel *w, struct mono now, wheel_cb *cb, void *arg);

#endif
