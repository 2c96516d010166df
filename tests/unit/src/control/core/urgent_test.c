#include "control/core/urgent.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

enum { RUNS_MAX = 10000 };

static struct event *urgent;
static int runs;

static void on_urgent(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	(void)arg;
	if (++runs < RUNS_MAX)
		timer_add_us(urgent, 0);
	urgent_timer_yield(urgent, mono_now());
}

static void on_ordinary(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	(void)arg;
	evtimer_del(urgent);
}

Test(urgent, timer_that_is_always_due_goes_first_but_starves_nothing)
{
	struct event_base *base = event_base_new();

	event_base_priority_init(base, PRIORITIES);
	event_base_once(base, -1, EV_TIMEOUT, on_ordinary, NULL, NULL);
	urgent = urgent_timer_new(base, on_urgent, NULL);
	timer_add_us(urgent, 0);
	event_base_dispatch(base);
	cr_expect(gt(int, runs, 0));
	cr_expect(lt(int, runs, RUNS_MAX));
	event_free(urgent);
	event_base_free(base);
}
