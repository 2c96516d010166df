#include "data/mux/guard.h"

#include <criterion/criterion.h>

/* Cancels `batch` requests of the given age every 200 ms, for up to an hour. Returns whether the guard trips. */
static bool trips(unsigned batch, uint64_t age_ms, unsigned responses)
{
	struct mono now = {1};
	struct mux_guard g;

	mux_guard_init(&g, now);
	for (unsigned round = 0; round < 18000 && !mux_guard_tripped(&g); round++) {
		now = mono_add_ms(now, 200);
		mux_guard_input(&g, span_str(""), now);
		for (unsigned i = 0; i < responses; i++)
			mux_guard_response(&g);
		for (unsigned i = 0; i < batch; i++)
			mux_guard_cancel(&g, age_ms * 1000);
	}
	return mux_guard_tripped(&g);
}

Test(mux_guard, early_cancellations_are_limited_to_the_refill_rate)
{
	cr_expect_not(trips(50, 0, 0));
	cr_expect(trips(51, 0, 0));
}

Test(mux_guard, late_cancellations_are_free)
{
	cr_expect_not(trips(200, 100, 0));
}

Test(mux_guard, each_response_pays_for_one_cancellation)
{
	cr_expect_not(trips(200, 0, 150));
	cr_expect(trips(200, 0, 149));
}

Test(mux_guard, responses_do_not_enlarge_the_burst)
{
	cr_expect(trips(MUX_GUARD_BURST + 1, 0, 5000));
}
