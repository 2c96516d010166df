/* The timers of one worker, on a wheel with 20 ms steps. The loop sleeps until the next
 * deadline. */
#ifndef DATA_IO_TIMERS_H
#define DATA_IO_TIMERS_H

#include "wheel/wheel.h"

/* Embedded in its owner, which must not move while the timer is set. */
struct timer {
	struct wheel_timer wheel;
	void (*cb)(struct timer *t);
};

struct timers {
	struct wheel wheel;
	struct mono next; /* no timer is due before this */
};

/* Initializes the wheel. Returns false if out of memory. */
bool timers_init(struct timers *all, struct mono now);
void timers_release(struct timers *all);

static inline void timer_init(struct timer *t, void (*cb)(struct timer *t))
{
	wheel_timer_init(&t->wheel);
	t->cb = cb;
}

static inline bool timer_is_set(const struct timer *t)
{
	return wheel_is_armed(&t->wheel);
}

/* Sets or moves a timer. MONO_NEVER stops it. It may fire up to 20 ms late. */
void timer_set(struct timers *all, struct timer *t, struct mono deadline, struct mono now);

/* Stops a timer if it is set. */
void timer_stop(struct timers *all, struct timer *t);

/* Returns how long the loop may sleep, or -1 for no limit. */
int timers_wait_ms(const struct timers *all, struct mono now);

static inline bool timers_are_due(const struct timers *all, struct mono now)
{
	return mono_reached(now, all->next);
}

/* Calls the timers that are due. A callback may set, stop or free any timer. */
void timers_run(struct timers *all, struct mono now);

#endif
