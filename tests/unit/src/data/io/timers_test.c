#include "data/io/timers.h"

#include <criterion/criterion.h>

enum { LATE_US = 20000 };

struct alarm {
	struct timer timer;
	unsigned rang;
};

static void on_alarm(struct timer *t)
{
	container_of(t, struct alarm, timer)->rang++;
}

static struct timers all;
static struct mono now;

static void set_up(void)
{
	now.us = 7000000;
	cr_assert(timers_init(&all, now));
}

static void tear_down(void)
{
	timers_release(&all);
}

/* Simulates the loop's sleeping. Returns the number of wake-ups until the timer fired. */
static int sleep_until_it_rings(struct alarm *a)
{
	for (int wakes = 1; wakes < 100; wakes++) {
		int ms = timers_wait_ms(&all, now);

		cr_assert_geq(ms, 0, "asleep for ever");
		now = mono_add_ms(now, (uint64_t)ms);
		if (timers_are_due(&all, now))
			timers_run(&all, now);
		if (a->rang > 0)
			return wakes;
	}
	cr_assert_fail("it never rings");
	return 0;
}

TestSuite(timers, .init = set_up, .fini = tear_down);

Test(timers, the_loop_sleeps_for_ever_without_timers)
{
	cr_expect_eq(timers_wait_ms(&all, now), -1);
	cr_expect_not(timers_are_due(&all, now));
}

Test(timers, a_near_timer_needs_one_wake_up)
{
	struct mono deadline = mono_add_ms(now, 1001);
	struct alarm a = {0};

	timer_init(&a.timer, on_alarm);
	timer_set(&all, &a.timer, deadline, now);
	cr_expect_eq(sleep_until_it_rings(&a), 1);
	cr_expect_geq(now.us, deadline.us);
	cr_expect_leq(now.us, deadline.us + LATE_US);
	cr_expect_eq(timers_wait_ms(&all, now), -1);
}

Test(timers, a_distant_timer_needs_few_wake_ups)
{
	struct mono deadline = mono_add_ms(now, 3600 * 1000);
	struct alarm a = {0};

	timer_init(&a.timer, on_alarm);
	timer_set(&all, &a.timer, deadline, now);
	for (unsigned wakes = 0; a.rang == 0; wakes++) {
		cr_assert_lt(wakes, 200);
		now = mono_add_ms(now, (uint64_t)timers_wait_ms(&all, now));
		timers_run(&all, now);
	}
	cr_expect_leq(now.us, deadline.us + LATE_US);
}

Test(timers, timers_fire_in_deadline_order)
{
	struct alarm far = {0}, near = {0};

	timer_init(&far.timer, on_alarm);
	timer_init(&near.timer, on_alarm);
	timer_set(&all, &far.timer, mono_add_ms(now, 5000), now);
	timer_set(&all, &near.timer, mono_add_ms(now, 100), now);
	sleep_until_it_rings(&near);
	cr_expect_eq(far.rang, 0);
	sleep_until_it_rings(&far);
	cr_expect_eq(near.rang, 1);
}

Test(timers, a_stopped_timer_does_not_fire)
{
	struct alarm stopped = {0}, other = {0};

	timer_init(&stopped.timer, on_alarm);
	timer_init(&other.timer, on_alarm);
	timer_set(&all, &stopped.timer, mono_add_ms(now, 100), now);
	timer_set(&all, &other.timer, mono_add_ms(now, 300), now);
	timer_stop(&all, &stopped.timer);
	timer_stop(&all, &stopped.timer);
	cr_expect_not(timer_is_set(&stopped.timer));
	sleep_until_it_rings(&other);
	cr_expect_eq(stopped.rang, 0);
}
