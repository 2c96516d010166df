#include "control/routing/discovery/waits.h"

#include <criterion/criterion.h>

enum { SHORT_WAIT_MS = 10000, LONG_WAIT_MS = 300000 };

static struct containers_wait known_wait;
static struct containers known = {.waits = &known_wait};

static struct mono at(uint64_t seconds)
{
	return mono_add_ms((struct mono){0}, seconds * 1000);
}

/* Applies a container list with one service. Returns whether the service still has its wait. */
static bool list(uint64_t seconds, uint64_t wait_ms, bool is_running)
{
	struct containers_wait wait = {.backend = "app", .ms = wait_ms, .is_active = is_running};
	struct containers next = {.waits = &wait, .n_waits = 1};

	waits_update(&known, &next, NULL, at(seconds));
	known_wait = wait;
	known.n_waits = next.n_waits;
	return next.n_waits == 1;
}

Test(waits, further_lists_do_not_renew_the_wait_of_a_stopped_service)
{
	cr_assert(list(0, SHORT_WAIT_MS, true));
	for (uint64_t s = 100; s < 160; s++) {
		cr_assert(list(s, SHORT_WAIT_MS, false));
		cr_assert_eq(waits_next_ms(&known, at(s), UINT64_MAX), (160 - s) * 1000);
	}
	cr_expect_not(list(160, SHORT_WAIT_MS, false));
	cr_expect_not(list(161, SHORT_WAIT_MS, false));
}

Test(waits, a_service_outlives_a_long_wait_by_two_seconds)
{
	cr_assert(list(0, LONG_WAIT_MS, true));
	cr_expect(list(100, LONG_WAIT_MS, false));
	cr_expect(list(401, LONG_WAIT_MS, false));
	cr_expect_not(list(402, LONG_WAIT_MS, false));
}

Test(waits, each_stop_starts_a_new_wait)
{
	cr_assert(list(0, SHORT_WAIT_MS, true));
	cr_expect(list(10, SHORT_WAIT_MS, false));
	cr_expect(list(50, SHORT_WAIT_MS, true));
	cr_expect(list(60, SHORT_WAIT_MS, false));
	cr_expect(list(119, SHORT_WAIT_MS, false));
	cr_expect_not(list(120, SHORT_WAIT_MS, false));
}
