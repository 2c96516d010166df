#include "data/io/timers.h"

#include <limits.h>

enum { SLOTS = 1024, STEP_US = 20000 };

bool timers_init(struct timers *all, struct mono now)
{
	all->next = MONO_NEVER;
	return wheel_init(&all->wheel, SLOTS, STEP_US, now);
}

void timers_release(struct timers *all)
{
	wheel_release(&all->wheel);
}

static struct mono step_after(struct mono t)
{
	return (struct mono){(t.us + STEP_US - 1) / STEP_US * STEP_US};
}

void timer_set(struct timers *all, struct timer *t, struct mono deadline, struct mono now)
{
	if (wheel_is_empty(&all->wheel))
		wheel_advance(&all->wheel, now, NULL, NULL);
	wheel_add(&all->wheel, &t->wheel, deadline);
	if (deadline.us < all->next.us)
		all->next = step_after(deadline);
}

/* Leaves `next` as it is. One needless wake-up is cheaper than finding the next deadline on every
 * stop. */
void timer_stop(struct timers *all, struct timer *t)
{
	wheel_del(&all->wheel, &t->wheel);
}

int timers_wait_ms(const struct timers *all, struct mono now)
{
	uint64_t ms;

	if (all->next.us == MONO_NEVER.us)
		return -1;
	ms = (mono_diff_us(now, all->next) + 999) / 1000;
	return ms < INT_MAX ? (int)ms : INT_MAX;
}

static void on_due(struct wheel_timer *w, void *arg)
{
	struct timer *t = container_of(w, struct timer, wheel);

	(void)arg;
	t->cb(t);
}

void timers_run(struct timers *all, struct mono now)
{
	wheel_advance(&all->wheel, now, on_due, NULL);
	all->next = wheel_next(&all->wheel);
}
