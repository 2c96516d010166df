#include "outlier/message.h"

#include <criterion/criterion.h>

/* A lease, a passed test and one server in service. The last 7 bytes are statistics. */
static const uint8_t reply_of_0_4_0[] = {1, 1 | 4 | 8, 0, 0, 0, 0, 0, 0, 0, 9, 0, 2, 1, 0, 0, 0, 40,
	0, 0, 0, 3, 0, 1, 5, 6, 7, 0, 0, 0, 20};

Test(outlier_message, reply_of_0_4_0_has_no_totals)
{
	struct outlier_reply r;

	cr_assert(outlier_reply_read(span_of(reply_of_0_4_0, sizeof(reply_of_0_4_0)), &r));
	cr_assert(r.grants_lease && !r.is_broken && !r.has_totals);
	cr_assert(r.result == OUTLIER_TEST_PASSED && r.age_ms == 40 && r.took_ms == 3);
	cr_assert_eq(r.in_service, 1);
}

Test(outlier_message, totals_follow_the_bytes_that_0_4_0_reads)
{
	uint8_t bytes[OUTLIER_MESSAGE_MAX];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));
	struct outlier_reply r = {.has_totals = true, .totals[OUTLIER_SERVED] = 0x01020304};

	outlier_reply_write(&w, &r);
	cr_assert_eq(wire_written(&w), sizeof(reply_of_0_4_0) + 4 * OUTLIER_SHARED_COUNTS);
	cr_assert_arr_eq(bytes + sizeof(reply_of_0_4_0), "\1\2\3\4", 4);
	cr_assert(outlier_reply_read(span_of(bytes, wire_written(&w)), &r));
	cr_assert_eq(r.totals[OUTLIER_SERVED], 0x01020304);
	cr_assert_not(outlier_reply_read(span_of(bytes, wire_written(&w) - 1), &r));
}
