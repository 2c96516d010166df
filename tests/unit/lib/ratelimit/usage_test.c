#include "ratelimit/usage.h"

#include <criterion/criterion.h>

enum { LIMIT = 7 };

/* The usage that one node has received from another. */
struct learnt {
	unsigned calls;
	uint64_t n;
	uint64_t last_key;
};

static void on_more(void *arg, uint32_t limit, uint64_t key, uint32_t n)
{
	struct learnt *l = arg;

	cr_expect_eq(limit, (uint32_t)LIMIT);
	l->calls++;
	l->n += n;
	l->last_key = key;
}

/* Delivers all changed pages and returns their number. */
static unsigned send_all(struct usage *own, struct usage *copy, struct learnt *learnt)
{
	uint8_t value[USAGE_PAGE_BYTES];
	unsigned page, n = 0;

	for (; usage_next_page(own, &page); n++) {
		size_t length = usage_write(own, page, value);

		cr_assert(usage_read(copy, page, span_of(value, length), on_more, learnt));
	}
	return n;
}

Test(usage, increase_since_the_last_page_is_reported)
{
	struct usage own, copy = {0};
	struct learnt learnt = {0};

	usage_begin(&own);
	cr_expect_eq(send_all(&own, &copy, &learnt), (unsigned)USAGE_PAGES);
	usage_add(&own, LIMIT, 1, 3);
	usage_add(&own, LIMIT, 1, 2);
	cr_expect_eq(send_all(&own, &copy, &learnt), 1);
	cr_expect_eq(learnt.n, 5);
	usage_add(&own, LIMIT, 1, 4);
	send_all(&own, &copy, &learnt);
	cr_expect_eq(learnt.n, 9);
	cr_expect_eq(learnt.calls, 2);
	cr_expect_eq(send_all(&own, &copy, &learnt), 0, "nothing has changed");
}

Test(usage, lost_and_duplicate_pages_are_harmless)
{
	struct usage own, copy = {0};
	struct learnt learnt = {0};
	uint8_t value[USAGE_PAGE_BYTES];
	size_t n;

	usage_begin(&own);
	send_all(&own, &copy, &learnt);
	usage_add(&own, LIMIT, 1, 3);
	usage_write(&own, 0, value); /* lost */
	usage_add(&own, LIMIT, 1, 1);
	n = usage_write(&own, 0, value);
	for (int i = 0; i < 2; i++)
		cr_expect(usage_read(&copy, 0, span_of(value, n), on_more, &learnt));
	cr_expect_eq(learnt.n, 4);
}

Test(usage, first_page_is_only_a_baseline)
{
	struct usage own, copy = {0};
	struct learnt learnt = {0};

	usage_begin(&own);
	usage_add(&own, LIMIT, 1, 1000);
	send_all(&own, &copy, &learnt);
	cr_expect_eq(learnt.n, 0);
	usage_add(&own, LIMIT, 1, 2);
	send_all(&own, &copy, &learnt);
	cr_expect_eq(learnt.n, 2);
}

Test(usage, restarted_node_counts_from_zero)
{
	struct usage own, copy = {0};
	struct learnt learnt = {0};

	usage_begin(&own);
	send_all(&own, &copy, &learnt);
	usage_add(&own, LIMIT, 1, 5);
	send_all(&own, &copy, &learnt);
	usage_begin(&own);
	for (unsigned page = 0; page < USAGE_PAGES; page++)
		cr_expect(usage_read(&copy, page, span_of(NULL, 0), on_more, &learnt));
	usage_add(&own, LIMIT, 1, 6);
	send_all(&own, &copy, &learnt);
	cr_expect_eq(learnt.n, 11);
}

Test(usage, busiest_keys_keep_their_entries)
{
	struct usage own, copy = {0};
	struct learnt learnt = {0};

	usage_begin(&own);
	send_all(&own, &copy, &learnt);
	for (uint64_t key = 1; key <= USAGE_ENTRIES; key++)
		usage_add(&own, LIMIT, key, 10);
	send_all(&own, &copy, &learnt);
	cr_expect_eq(learnt.calls, (unsigned)USAGE_ENTRIES);
	usage_add(&own, LIMIT, 1000, 9);
	cr_expect_eq(send_all(&own, &copy, &learnt), 0, "it is less busy than all others");
	usage_decay(&own);
	usage_add(&own, LIMIT, 1000, 9);
	send_all(&own, &copy, &learnt);
	cr_expect_eq(learnt.last_key, 1000);
	cr_expect_eq(learnt.n, 10 * USAGE_ENTRIES + 9);
}

Test(usage, pages_that_are_malformed_change_nothing)
{
	static const uint8_t later[] = {2, 16}, short_entries[] = {1, 15}, cut[] = {1, 16, 0};
	struct usage copy = {0};

	cr_expect_not(usage_read(&copy, 0, span_of(later, sizeof(later)), on_more, NULL));
	cr_expect_not(usage_read(&copy, 0, span_of(short_entries, 2), on_more, NULL));
	cr_expect_not(usage_read(&copy, 0, span_of(cut, sizeof(cut)), on_more, NULL));
	cr_expect_not(usage_read(&copy, 0, span_of(cut, 1), on_more, NULL));
	cr_expect_eq(copy.received, 0);
}
