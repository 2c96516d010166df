/* Timers that go before all other work of the control thread: heartbeats and VIP leases. libevent runs
 * nothing else while one is due. A socket must therefore not be urgent, because it can be flooded. */
#ifndef CONTROL_CORE_URGENT_H
#define CONTROL_CORE_URGENT_H

#include "base/mono.h"
#include "control/core/timer.h"

enum { PRIORITY_URGENT, PRIORITY_ORDINARY /* libevent's default */, PRIORITIES };
enum { URGENT_YIELD_US = 200 };

/* Creates a timer, or returns NULL. Its callback must call urgent_timer_yield() after its work. */
static inline struct event *urgent_timer_new(
	struct event_base *base, event_callback_fn cb, void *arg)
{
	struct event *e = evtimer_new(base, cb, arg);

	if (e)
		event_priority_set(e, PRIORITY_URGENT);
	return e;
}

/* Lets ordinary events run first if the timer, which is armed for `at`, is already due again. */
static inline void urgent_timer_yield(struct event *e, struct mono at)
{
	if (!mono_reached(mono_now(), at) || !evtimer_pending(e, NULL))
		return;
	event_base_update_cache_time(event_get_base(e));
	timer_add_us(e, URGENT_YIELD_US);
}

#endif
