#include "outlier/message.h"

#include <criterion/criterion.h>
#include <string.h>

/* A lease, a passed test, one server in service, and the test's status and page. The totals follow. */
static const uint8_t head[] = {1, 1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 2, 1, 0, 0, 0, 40, 0, 0, 0, 3, 0, 1,
	0, 200, 0, 0, 0, 7, 0};

Test(outlier_message, a_reply_has_the_documented_layout_and_needs_its_totals)
{
	uint8_t bytes[OUTLIER_MESSAGE_MAX];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));
	const struct outlier_reply sent = {.stamp = 9,
		.backend = 2,
		.grants_lease = true,
		.result = OUTLIER_TEST_PASSED,
		.age_ms = 40,
		.took_ms = 3,
		.in_service = 1,
		.status = 200,
		.page = 7,
		.totals[OUTLIER_SERVED] = 0x01020304};
	struct outlier_reply r;

	outlier_reply_write(&w, &sent);
	cr_assert_eq(wire_written(&w), sizeof(head) + 4 * OUTLIER_SHARED_COUNTS);
	cr_assert_arr_eq(bytes, head, sizeof(head));
	cr_assert_arr_eq(bytes + sizeof(head), "\1\2\3\4", 4);
	cr_assert(outlier_reply_read(span_of(bytes, wire_written(&w)), &r));
	cr_assert(r.grants_lease && !r.is_broken && r.in_service == 1);
	cr_assert(r.result == OUTLIER_TEST_PASSED && r.age_ms == 40 && r.took_ms == 3);
	cr_assert(r.status == 200 && r.page == 7);
	cr_assert_eq(r.totals[OUTLIER_SERVED], 0x01020304);
	cr_assert_not(outlier_reply_read(span_of(bytes, wire_written(&w) - 1), &r));
}

static size_t write_query(uint8_t bytes[OUTLIER_MESSAGE_MAX], const char *path)
{
	struct outlier_query q = {.page = {.host = "shop.test", .is_secure = true}};
	struct wire_writer w = wire_write(bytes, OUTLIER_MESSAGE_MAX);

	strcpy(q.page.path, path);
	outlier_query_write(&w, &q);
	return wire_written(&w);
}

Test(outlier_message, a_query_names_its_page)
{
	uint8_t bytes[OUTLIER_MESSAGE_MAX];
	struct outlier_query q;

	cr_assert(outlier_query_read(span_of(bytes, write_query(bytes, "/cart")), &q));
	cr_assert_str_eq(q.page.host, "shop.test");
	cr_assert_str_eq(q.page.path, "/cart");
	cr_assert(q.page.is_secure);
	cr_assert(outlier_query_read(span_of(bytes, write_query(bytes, "")), &q));
	cr_assert_str_empty(q.page.path);
	cr_assert_not(outlier_query_read(span_of(bytes, write_query(bytes, "") - 1), &q));
}

Test(outlier_message, a_path_that_would_break_the_request_is_refused)
{
	const char *paths[] = {"cart", "/a b", "/a\r\nCookie:x"};
	uint8_t bytes[OUTLIER_MESSAGE_MAX];
	struct outlier_query q;

	for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++)
		cr_assert_not(outlier_query_read(span_of(bytes, write_query(bytes, paths[i])), &q));
}
