#include "base/mono.h"
#include "base/thread_cpu.h"
#include "data/middleware/compress/copies.h"

#include <criterion/criterion.h>
#include <unistd.h>

enum { LENGTH = 100000, LIMIT = 16 << 20 }; /* the store gets 1 MiB */

static struct copies *all;

static void set_up(void)
{
	all = copies_new();
}

static void tear_down(void)
{
	copies_free(all);
}

TestSuite(copies, .init = set_up, .fini = tear_down, .timeout = 120);

/* Keys below 2^51 share a slot. */
static uint64_t own_slot(uint64_t n)
{
	return n << 52;
}

static struct copy_visit begin(uint64_t key, uint64_t limit)
{
	struct copy_visit v = {.key = key, .length = LENGTH, .encoding = HTTP_ENCODING_GZIP};

	copies_begin(all, &v, limit);
	if (v.task == COPY_RECORD)
		memset(v.plain, 'x', LENGTH);
	return v;
}

static enum copy_task visit(uint64_t key, uint32_t checksum, enum copy_outcome outcome)
{
	struct copy_visit v = begin(key, LIMIT);
	enum copy_task task = v.task;

	v.checksum = checksum;
	v.outcome = outcome;
	copies_end(all, &v);
	return task;
}

static void await_copy(uint64_t key)
{
	while (visit(key, 0, COPY_WHOLE) != COPY_COMPARE)
		usleep(1000);
}

Test(copies, the_third_equal_body_is_kept)
{
	cr_expect_eq(visit(1, 0, COPY_WHOLE), COPY_NOTHING);
	cr_expect_eq(visit(1, 0, COPY_WHOLE), COPY_CHECKSUM);
	cr_expect_eq(visit(1, 0, COPY_ABORTED), COPY_RECORD);
	cr_expect_eq(visit(1, 0, COPY_WHOLE), COPY_RECORD);
	await_copy(1);
}

Test(copies, keys_that_alternate_in_one_slot_are_all_kept)
{
	for (unsigned n_kept = 0; n_kept < 3; usleep(1000)) {
		n_kept = 0;
		for (uint64_t key = 1; key <= 3; key++)
			n_kept += visit(key, 0, COPY_WHOLE) == COPY_COMPARE;
	}
	cr_expect_eq(visit(1, 0, COPY_WHOLE), COPY_COMPARE);
}

Test(copies, a_body_that_always_changes_is_seldom_examined_and_is_kept_once_it_settles)
{
	unsigned n_examined = 0;

	for (uint32_t i = 1; i <= 2000; i++)
		n_examined += visit(1, i, COPY_WHOLE) != COPY_NOTHING;
	cr_expect_lt(n_examined, 50);
	await_copy(1);
}

Test(copies, a_server_that_is_always_slow_is_seldom_waited_for)
{
	unsigned n_waits = 0;

	await_copy(1);
	for (unsigned i = 0; i < 320; i++)
		n_waits += visit(1, 0, COPY_LATE) == COPY_COMPARE;
	cr_expect_leq(n_waits, 13);
	await_copy(1);
	cr_expect_eq(visit(1, 0, COPY_WHOLE), COPY_COMPARE);
}

Test(copies, the_least_recently_used_copies_make_room)
{
	unsigned n_kept = 0;

	for (uint64_t n = 1; n <= 20; n++) {
		await_copy(own_slot(n));
		cr_assert_eq(visit(own_slot(1), 0, COPY_WHOLE), COPY_COMPARE);
	}
	for (uint64_t n = 1; n <= 20; n++) {
		struct copy_visit v = begin(own_slot(n), 0);

		n_kept += v.task == COPY_COMPARE;
		copies_end(all, &v);
	}
	cr_expect(n_kept >= 8 && n_kept <= 10, "%u", n_kept);
}

Test(copies, a_dropped_copy_stays_valid_for_its_user)
{
	struct copy_visit v;

	await_copy(1);
	v = begin(1, LIMIT);
	copies_clear(all);
	cr_expect_neq(visit(1, 0, COPY_ABORTED), COPY_COMPARE);
	cr_expect(v.plain[LENGTH - 1] == 'x' && v.packed.p[0] == 0x1f && v.packed.n < LENGTH / 100);
	v.outcome = COPY_DIFFERS;
	copies_end(all, &v);
}

Test(copies, the_thread_takes_a_tenth_of_a_cpu)
{
	struct copy_visit v = {.key = 1, .length = 300000, .encoding = HTTP_ENCODING_GZIP};
	struct mono began = mono_now();
	clock_t before = clock();
	uint64_t own_us = thread_cpu_us(), others_us;

	for (; copies_begin(all, &v, UINT64_MAX), v.task != COPY_COMPARE; usleep(10000)) {
		for (uint32_t i = 0; v.task == COPY_RECORD && i < v.length; i++)
			v.plain[i] = (uint8_t)('a' + (i * i * 2654435761u >> 29));
		v.outcome = COPY_WHOLE;
		copies_end(all, &v);
	}
	copies_end(all, &v);
	others_us = (uint64_t)(clock() - before) - (thread_cpu_us() - own_us);
	/* A busy machine only lowers the share. The last slice has no pause yet. */
	cr_expect_leq(others_us, mono_diff_us(began, mono_now()) / 8 + 10000);
}
