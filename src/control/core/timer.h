/* Arms and frees libevent's timers and other events. */
#ifndef CONTROL_CORE_TIMER_H
#define CONTROL_CORE_TIMER_H

#include <event2/event.h>
#include <stdint.h>

static inline struct timeval timeval_of_us(uint64_t us)
{
	return (struct timeval){(time_t)(us / 1000000), (suseconds_t)(us % 1000000)};
}

static inline struct timeval timeval_of_ms(uint64_t ms)
{
	return (struct timeval){(time_t)(ms / 1000), (suseconds_t)(ms % 1000 * 1000)};
}

/* Add the event with this timeout, which replaces an earlier one. Return 0 or -1, as event_add(). */
static inline int timer_add_us(struct event *e, uint64_t us)
{
	struct timeval timeout = timeval_of_us(us);

	return event_add(e, &timeout);
}

static inline int timer_add_ms(struct event *e, uint64_t ms)
{
	struct timeval timeout = timeval_of_ms(ms);

	return event_add(e, &timeout);
}

/* Frees an event. Unlike event_free(), accepts NULL. */
static inline void event_free_if(struct event *e)
{
	if (e)
		event_free(e);
}

#endif
