/* A server whose prompt responses continue, while other requests are late. */
#include "outlier/outlier.h"

#include <criterion/criterion.h>

static struct outlier_server server, *servers[] = {&server};
static const struct outlier_hooks hooks;
static struct outlier_group group = {.hooks = &hooks, .servers = servers, .n = 1};
static struct mono now = {UINT64_C(1000000000)};

/* Each visit takes 5 s. Returns whether the server is reported after it. */
static bool visit(uint64_t abandoned, uint64_t served_late)
{
	server.counts[OUTLIER_ABANDONED] += abandoned;
	server.counts[OUTLIER_SERVED_LATE] += served_late;
	server.counts[OUTLIER_SERVED] += 20 + served_late;
	for (int i = 0; i < 20; i++) {
		now = mono_add_ms(now, 250);
		outlier_step(&group, now);
	}
	return server.status.is_degraded;
}

Test(outlier_report, occasional_slow_assets_do_not_hide_a_hung_api)
{
	for (int i = 0; i < 10; i++)
		cr_assert_not(visit(1, i % 3 == 0));
	cr_assert(visit(1, 0));
	cr_assert_eq(server.status.cause, OUTLIER_SLOW);
}

Test(outlier_report, long_polls_that_are_mostly_answered_are_no_fault)
{
	server.counts[OUTLIER_WAITING] = 5;
	for (int i = 0; i < 100; i++)
		cr_assert_not(visit(i % 2, 2));
}
