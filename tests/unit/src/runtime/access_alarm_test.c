#include "runtime/access_alarm.h"

#include "base/mono.h"

#include <criterion/criterion.h>
#include <poll.h>

static struct access_alarm a;

TestSuite(access_alarm, .timeout = 30);

static bool rings_within(int ms)
{
	return poll(&(struct pollfd){.fd = a.fd, .events = POLLIN}, 1, ms) > 0;
}

Test(access_alarm, rings_once_after_each_first_record)
{
	cr_assert_eq(access_alarm_open(&a), 0);
	for (int batch = 0; batch < 2; batch++) {
		struct mono first;

		cr_expect_not(rings_within(2 * ACCESS_ALARM_MS));
		first = mono_now();
		access_alarm_note_record(&a);
		cr_assert(rings_within(-1));
		cr_expect(mono_reached(mono_now(), mono_add_ms(first, ACCESS_ALARM_MS)));
		access_alarm_reset(&a);
	}
	access_alarm_close(&a);
}

Test(access_alarm, more_records_do_not_postpone_it)
{
	cr_assert_eq(access_alarm_open(&a), 0);
	do
		access_alarm_note_record(&a);
	while (!rings_within(0));
	access_alarm_note_record(&a);
	cr_expect(rings_within(0));
	access_alarm_close(&a);
}

Test(access_alarm, a_closed_alarm_ignores_records)
{
	access_alarm_note_record(&a);
	cr_assert_eq(access_alarm_open(&a), 0);
	access_alarm_close(&a);
	access_alarm_note_record(&a);
}
