#include "control/core/event_log.h"

#include <criterion/criterion.h>
#include <stdio.h>

Test(event_log, routine_events_replace_each_other)
{
	struct event_log *e = event_log_new(16);
	char text[16];

	for (int i = 0; i < 20; i++) /* the ring wraps around */
		event_log_add(e, "other %d", i);
	for (int i = 0; i < 100; i++) {
		snprintf(text, sizeof(text), "routine %d", i);
		event_log_add_routine(e, text);
		if (i == 50)
			event_log_add(e, "between");
	}
	cr_assert_eq(event_log_count(e), 16);
	cr_expect_str_eq(event_log_at(e, 0)->text, "other 7");
	cr_expect_str_eq(event_log_at(e, 13)->text, "between");
	cr_expect_str_eq(event_log_at(e, 14)->text, "routine 98");
	cr_expect_str_eq(event_log_at(e, 15)->text, "routine 99");
	event_log_free(e);
}
