#include "control/security/acme/schedule.h"

#include <criterion/criterion.h>

enum { HOUR = 3600, DAY = 24 * HOUR };

static const int64_t t0 = 1800000000;

static struct schedule_validity valid_for(int64_t days)
{
	return (struct schedule_validity){t0, t0 + days * DAY, t0};
}

/* Counts the orders in an hour if each ends with `kind`, or with a crash if that is NULL. */
static unsigned attempts_per_hour(const char *kind)
{
	struct schedule s = {0};

	for (int64_t now = t0; now < t0 + HOUR;
		now = schedule_next_order(&s, (struct schedule_validity){0})) {
		schedule_start(&s, now * 1000);
		if (kind)
			schedule_fail(&s, now * 1000, kind, "why", 0, 0);
	}
	return s.attempts;
}

Test(schedule, renews_with_a_third_of_the_lifetime_left)
{
	const struct schedule s = {0};

	cr_expect_eq(schedule_next_order(&s, valid_for(90)), t0 + 60 * DAY);
	cr_expect_eq(schedule_next_order(&s, valid_for(45)), t0 + 30 * DAY);
	cr_expect_eq(schedule_next_order(&s, valid_for(6)), t0 + 4 * DAY);
	cr_expect_eq(schedule_next_order(&s, (struct schedule_validity){0}), 0);
}

Test(schedule, keeps_its_time_until_the_window_moves)
{
	struct schedule s = {0};

	schedule_set_window(&s, t0 * 1000, t0 + 70 * DAY, t0 + 72 * DAY, 5);
	schedule_set_window(&s, t0 * 1000, t0 + 70 * DAY, t0 + 72 * DAY, 999);
	cr_expect_eq(schedule_next_order(&s, valid_for(90)), t0 + 70 * DAY + 5);
	schedule_set_window(&s, t0 * 1000, t0 + DAY, t0 + 2 * DAY, 7);
	schedule_set_window(&s, t0 * 1000, t0 + 9 * DAY, t0 + 8 * DAY, 0);
	cr_expect_eq(schedule_next_order(&s, valid_for(90)), t0 + DAY + 7);
}

Test(schedule, wrong_window_causes_neither_expiry_nor_a_loop)
{
	struct schedule s = {0};

	schedule_set_window(&s, t0 * 1000, t0 + 100 * DAY, t0 + 101 * DAY, 0);
	cr_expect_eq(schedule_next_order(&s, valid_for(90)), t0 + 81 * DAY);
	schedule_set_window(&s, t0 * 1000, t0 - 2 * DAY, t0 - DAY, 0);
	cr_expect_eq(schedule_next_order(&s, valid_for(90)), t0 + HOUR);
}

Test(schedule, later_change_on_another_node_undoes_no_request_or_hold)
{
	struct schedule a = {0}, b = {0};

	schedule_force(&a, t0 * 1000);
	schedule_hold(&a, t0 * 1000, 59);
	schedule_ask_after(&b, t0 * 1000 + 5, HOUR);
	cr_expect(schedule_merge(&a, &b, t0 * 1000));
	cr_expect(schedule_merge(&b, &a, t0 * 1000));
	cr_expect_not(schedule_merge(&a, &b, t0 * 1000));
	cr_expect_eq(schedule_next_order(&a, valid_for(90)), t0 + 60);
	cr_expect_eq(schedule_next_order(&b, valid_for(90)), t0 + 60);
	cr_expect_eq(a.ask_at, t0 + HOUR);
}

/* Sets up two nodes' schedules. The order has failed on `a`, and `b` has only heard of its start. */
static void fail_unheard(struct schedule *a, struct schedule *b)
{
	*a = (struct schedule){0};
	schedule_start(a, t0 * 1000);
	*b = *a;
	schedule_fail(a, t0 * 1000 + 100, "network", "bad token", 0, 0);
}

static void expect_failure_and_window(const struct schedule *s)
{
	cr_expect_not(s->is_running);
	cr_expect_str_eq(s->error, "bad token");
	cr_expect_eq(s->failing_since, t0);
	cr_expect_eq(s->faults, 1);
	cr_expect_eq(s->retry_at, t0 + 2);
	cr_expect_eq(s->ask_at, t0 + HOUR);
}

Test(schedule, later_change_on_another_node_undoes_no_result)
{
	struct schedule a, b, sent_by_a;

	fail_unheard(&a, &b);
	schedule_ask_after(&b, t0 * 1000 + 105, HOUR);
	sent_by_a = a;
	cr_expect(schedule_merge(&a, &b, t0 * 1000 + 110));
	cr_expect(schedule_merge(&b, &sent_by_a, t0 * 1000 + 110));
	cr_expect_not(schedule_merge(&a, &b, t0 * 1000 + 120));
	expect_failure_and_window(&a);
	expect_failure_and_window(&b);

	schedule_start(&b, (t0 + 2) * 1000);
	cr_expect(schedule_merge(&a, &b, (t0 + 2) * 1000));
	cr_expect(a.is_running, "the result of one attempt does not end the next");
}

Test(schedule, later_request_on_another_node_skips_the_backoff_of_a_result)
{
	struct schedule a, b;

	fail_unheard(&a, &b);
	schedule_force(&b, t0 * 1000 + 105);
	schedule_merge(&a, &b, t0 * 1000 + 110);
	cr_expect_str_eq(a.error, "bad token");
	cr_expect_eq(schedule_next_order(&a, valid_for(90)), 0);
}

Test(schedule, backoff_stays_within_rate_limits)
{
	cr_expect_eq(attempts_per_hour("validation"), 4);
	cr_expect_eq(attempts_per_hour("rate_limited"), 4);
	cr_expect_eq(attempts_per_hour(NULL), 6);
	cr_expect_eq(attempts_per_hour("network"), 11);
}

/* Fails an order that starts at t0, and returns the delay before the next one. */
static int64_t delay_after(struct schedule *s, const char *kind)
{
	schedule_start(s, t0 * 1000);
	schedule_fail(s, t0 * 1000, kind, "why", 0, 0);
	return schedule_next_order(s, (struct schedule_validity){0}) - t0;
}

Test(schedule, outage_neither_lengthens_nor_resets_the_delay_after_a_refusal)
{
	struct schedule s = {0};

	for (int i = 0; i < 20; i++)
		delay_after(&s, "network");
	cr_expect_eq(delay_after(&s, "validation"), 60);
	cr_expect_eq(delay_after(&s, "network"), HOUR / 2);
	cr_expect_eq(delay_after(&s, "validation"), 240);
}

Test(schedule, orders_that_were_refused_together_return_at_different_times)
{
	struct schedule a = {0}, b = {0};

	schedule_fail(&a, t0 * 1000, "rate_limited", "why", 0, 7);
	schedule_fail(&b, t0 * 1000, "rate_limited", "why", 0, UINT32_MAX);
	cr_expect_neq(a.retry_at, b.retry_at);
	cr_expect(a.retry_at >= t0 + 60 && b.retry_at >= t0 + 60);
	cr_expect(a.retry_at < t0 + 90 && b.retry_at < t0 + 90);
}

Test(schedule, orders_that_are_always_interrupted_need_attention)
{
	struct schedule s = {0};

	schedule_start(&s, t0 * 1000);
	cr_expect_not(schedule_needs_attention(&s, valid_for(90), t0 + DAY));
	schedule_start(&s, (t0 + 5) * 1000);
	schedule_start(&s, (t0 + 25) * 1000);
	cr_expect_not(schedule_needs_attention(&s, valid_for(90), t0 + 25));
	cr_expect(schedule_needs_attention(&s, valid_for(90), t0 + 5 + HOUR));
	cr_expect_str_eq(s.error, SCHEDULE_INTERRUPTED);
}

Test(schedule, forced_renewal_skips_the_backoff_but_not_retry_after)
{
	struct schedule s = {0};

	schedule_start(&s, t0 * 1000);
	schedule_fail(&s, t0 * 1000, "validation", "why", 0, 0);
	schedule_force(&s, t0 * 1000);
	cr_expect_eq(schedule_next_order(&s, valid_for(90)), 0);
	schedule_start(&s, t0 * 1000);
	schedule_fail(&s, t0 * 1000, "rate_limited", "why", DAY, 0);
	schedule_force(&s, t0 * 1000);
	cr_expect_gt(schedule_next_order(&s, valid_for(90)), t0 + DAY);
}

Test(schedule, change_wins_over_a_clock_that_is_ahead)
{
	struct schedule s = {.updated_ms = (t0 + DAY) * 1000};

	schedule_force(&s, t0 * 1000);
	cr_expect_gt(s.updated_ms, (t0 + DAY) * 1000);
}

Test(schedule, failure_needs_attention_sooner_near_expiry)
{
	struct schedule s = {0};

	cr_expect_not(schedule_needs_attention(&s, valid_for(90), t0));
	schedule_fail(&s, (t0 + 60 * DAY) * 1000, "network", "why", 0, 0);
	cr_expect_not(schedule_needs_attention(&s, valid_for(90), t0 + 60 * DAY + HOUR - 1));
	cr_expect(schedule_needs_attention(&s, valid_for(90), t0 + 60 * DAY + HOUR));
	cr_expect(schedule_needs_attention(&s, valid_for(60), t0 + 60 * DAY));
}
