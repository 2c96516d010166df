#include "ratelimit/sources.h"

#include "../../fault.h"
#include "base/prng.h"

#include <criterion/criterion.h>
#include <stdlib.h>

enum { SECOND = 1000000 };

static struct mono at(uint64_t us)
{
	return (struct mono){3600ull * SECOND + us};
}

static const struct sources_limit three = {.max_connections = 3};
static const struct sources_limit five_a_second = {.count = 5, .per_us = SECOND, .burst = 5};

/* Returns the n-th hash for a table that has a single set of seven slots. */
static uint64_t key(uint64_t n)
{
	return (n + 1) << 32;
}

/* Finds the number of a source's open connections by raising the limit until one more is admitted. */
static uint32_t count_open(struct sources *s, uint64_t hash)
{
	struct sources_limit limit = {.max_connections = 1};
	enum sources_verdict v;

	while ((v = sources_enter(s, hash, at(0), &limit)) == SOURCES_TOO_MANY)
		limit.max_connections++;
	if (v == SOURCES_OK)
		sources_leave(s, hash);
	return limit.max_connections - 1;
}

Test(sources, counts_connections_per_source)
{
	struct sources *s = sources_new(1000);

	for (int i = 0; i < 3; i++)
		cr_assert_eq(sources_enter(s, 0x1111, at(0), &three), SOURCES_OK);
	cr_expect_eq(sources_enter(s, 0x1111, at(0), &three), SOURCES_TOO_MANY);
	cr_expect_eq(sources_enter(s, 0x2222, at(0), &three), SOURCES_OK);
	cr_expect_eq(count_open(s, 0x1111), 3);
	cr_expect_eq(count_open(s, 0x2222), 1);
	sources_leave(s, 0x1111);
	cr_expect_eq(sources_enter(s, 0x1111, at(0), &three), SOURCES_OK);
	sources_free(s);
}

Test(sources, limits_the_rate_of_new_connections)
{
	struct sources *s = sources_new(1000);

	for (int i = 0; i < 5; i++) {
		cr_assert_eq(sources_enter(s, 1, at(0), &five_a_second), SOURCES_OK);
		sources_leave(s, 1);
	}
	cr_expect_eq(sources_enter(s, 1, at(199999), &five_a_second), SOURCES_TOO_FAST);
	cr_expect_eq(count_open(s, 1), 0, "what is refused is not counted");
	cr_expect_eq(sources_enter(s, 1, at(200000), &five_a_second), SOURCES_OK);
	cr_expect_eq(sources_enter(s, 1, at(200000), &five_a_second), SOURCES_TOO_FAST);
	sources_free(s);
}

Test(sources, connection_over_the_concurrency_limit_costs_no_token)
{
	const struct sources_limit both = {
		.max_connections = 1, .count = 2, .per_us = SECOND, .burst = 2};
	struct sources *s = sources_new(10);

	cr_expect_eq(sources_enter(s, 1, at(0), &both), SOURCES_OK);
	for (int i = 0; i < 10; i++)
		cr_expect_eq(sources_enter(s, 1, at(0), &both), SOURCES_TOO_MANY);
	sources_leave(s, 1);
	cr_expect_eq(sources_enter(s, 1, at(0), &both), SOURCES_OK);
	sources_free(s);
}

Test(sources, refused_request_reports_the_wait_time)
{
	struct sources *s = sources_new(10);
	uint64_t wait_us = 0;

	for (int i = 0; i < 5; i++)
		cr_assert_eq(sources_take(s, 9, at(0), &five_a_second, &wait_us), SOURCES_OK);
	cr_expect_eq(sources_take(s, 9, at(1000), &five_a_second, &wait_us), SOURCES_TOO_FAST);
	cr_expect_eq(wait_us, 199000);
	cr_expect_eq(sources_take(s, 9, at(1000 + wait_us - 1), &five_a_second, &wait_us),
		SOURCES_TOO_FAST);
	cr_expect_eq(sources_take(s, 9, at(200000), &five_a_second, &wait_us), SOURCES_OK);
	cr_expect_eq(count_open(s, 9), 0);
	sources_free(s);
}

Test(sources, open_connections_are_never_forgotten)
{
	struct sources *s = sources_new(3);

	for (uint64_t k = 0; k < 7; k++)
		cr_assert_eq(sources_enter(s, key(k), at(0), &three), SOURCES_OK);
	cr_expect_eq(sources_enter(s, key(7), at(0), &three), SOURCES_OK_UNTRACKED);
	for (uint64_t k = 0; k < 7; k++)
		cr_expect_eq(count_open(s, key(k)), 1);
	sources_leave(s, key(3));
	cr_expect_eq(sources_enter(s, key(7), at(0), &three), SOURCES_OK);
	sources_free(s);
}

Test(sources, evicts_the_idle_source_with_the_fullest_bucket)
{
	struct sources *s = sources_new(3);
	uint64_t wait_us;

	/* source k took k + 1 tokens, so source 0 is the first to be full again */
	for (uint64_t k = 0; k < 7; k++)
		for (uint64_t i = 0; i <= k && i < 5; i++)
			cr_assert_eq(sources_take(s, key(k), at(k), &five_a_second, &wait_us),
				SOURCES_OK);
	cr_assert_eq(sources_enter(s, key(7), at(10), &three), SOURCES_OK);
	for (uint64_t k = 5; k < 7; k++)
		cr_expect_eq(sources_take(s, key(k), at(10), &five_a_second, &wait_us),
			SOURCES_TOO_FAST, "source %lu was forgotten", (unsigned long)k);
	sources_free(s);
}

Test(sources, new_source_does_not_inherit_the_bucket_of_its_slot)
{
	struct sources *s = sources_new(1);
	uint64_t wait_us;

	for (uint64_t k = 0; k < 7; k++)
		while (sources_take(s, key(k), at(0), &five_a_second, &wait_us) == SOURCES_OK)
			;
	for (uint64_t k = 7; k < 14; k++)
		for (int i = 0; i < 5; i++)
			cr_assert_eq(sources_take(s, key(k), at(1), &five_a_second, &wait_us),
				SOURCES_OK);
	sources_free(s);
}

Test(sources, table_holds_the_configured_number_of_sources)
{
	struct sources *s = sources_new(10000);
	int tracked = 0, untracked = 0;
	struct prng g;

	prng_init(&g, 5);
	for (int i = 0; i < 10000; i++)
		untracked += sources_enter(s, prng_next(&g), at(0), &three) == SOURCES_OK_UNTRACKED;
	cr_expect_leq(untracked, 100, "%d of 10000", untracked);
	prng_init(&g, 5);
	for (int i = 0; i < 10000; i++)
		tracked += count_open(s, prng_next(&g));
	cr_expect_eq(tracked, 10000 - untracked);
	sources_free(s);
}

Test(sources, without_a_limit_all_connections_are_admitted_and_counted)
{
	const struct sources_limit none = {0};
	struct sources *s = sources_new(10);

	for (int i = 0; i < 1000; i++)
		cr_assert_eq(sources_enter(s, 77, at(0), &none), SOURCES_OK);
	cr_expect_eq(count_open(s, 77), 1000);
	for (int i = 0; i < 1000; i++)
		sources_leave(s, 77);
	cr_expect_eq(count_open(s, 77), 0);
	sources_free(s);
}

Test(sources, huge_burst_does_not_overflow)
{
	const struct sources_limit huge = {
		.count = 1, .per_us = 86400ull * SECOND, .burst = UINT32_MAX};
	struct sources *s = sources_new(10);

	for (int i = 0; i < 1000; i++)
		cr_assert_eq(sources_enter(s, 1, at(0), &huge), SOURCES_OK);
	sources_free(s);
}

Test(sources, running_out_of_memory_gives_no_table_and_leaks_nothing)
{
	for (unsigned n = 1; fault_next(n); n++) {
		struct sources *s = sources_new(10);

		cr_assert_eq(s == NULL, fault_struck());
		sources_free(s);
	}
}

Test(sources, remote_usage_is_deducted)
{
	struct sources *s = sources_new(10);
	uint64_t wait_us;

	sources_charge(s, 1, at(0), &five_a_second, 3);
	for (int i = 0; i < 2; i++)
		cr_expect_eq(sources_take(s, 1, at(0), &five_a_second, &wait_us), SOURCES_OK);
	cr_expect_eq(sources_take(s, 1, at(0), &five_a_second, &wait_us), SOURCES_TOO_FAST);
	cr_expect_eq(sources_take(s, 2, at(0), &five_a_second, &wait_us), SOURCES_OK);
	sources_free(s);
}

Test(sources, debt_is_capped_at_the_bucket_size)
{
	struct sources *s = sources_new(10);
	uint64_t wait_us = 0;

	for (int i = 0; i < 3; i++)
		sources_charge(s, 1, at(0), &five_a_second, UINT32_MAX);
	cr_expect_eq(sources_take(s, 1, at(0), &five_a_second, &wait_us), SOURCES_TOO_FAST);
	cr_expect_eq(wait_us, SECOND + SECOND / 5);
	cr_expect_eq(sources_take(s, 1, at(wait_us), &five_a_second, &wait_us), SOURCES_OK);
	sources_free(s);
}

/* A client saturates two nodes, which exchange their usage every 0.1 s. */
Test(sources, two_nodes_sharing_usage_admit_no_more_than_one)
{
	struct sources *nodes[2] = {sources_new(10), sources_new(10)};
	unsigned passed[2] = {0}, all = 0;
	uint64_t wait_us;

	for (uint64_t us = 0; us < 60 * SECOND; us += 10000) {
		for (int i = 0; i < 2; i++)
			passed[i] += sources_take(nodes[i], 1, at(us), &five_a_second, &wait_us) ==
				     SOURCES_OK;
		if (us % (SECOND / 10) != 0)
			continue;
		for (int i = 0; i < 2; i++) {
			sources_charge(nodes[1 - i], 1, at(us), &five_a_second, passed[i]);
			all += passed[i];
			passed[i] = 0;
		}
	}
	cr_expect_geq(all, 5 * 60);
	cr_expect_leq(all, 5 * 60 + 2 * 5);
	sources_free(nodes[0]);
	sources_free(nodes[1]);
}

static const struct sources_limit daily = {.count = 1, .per_us = 86400ull * SECOND};

Test(sources, saved_buckets_fit_a_table_of_any_size)
{
	for (size_t size = 1000; size <= 100000; size *= 10) {
		struct sources *from = sources_new(10000), *to = sources_new(size);
		uint64_t wait_us;
		uint8_t *saved;
		size_t n;

		for (uint64_t i = 0; i < 200; i++)
			sources_take(from, key(i) | i * 7919, at(0), &daily, &wait_us);
		saved = sources_save(from, at(0), &n);
		sources_restore(to, span_of(saved, n));
		for (uint64_t i = 0; i < 400; i++)
			cr_expect_eq(sources_take(to, key(i) | i * 7919, at(1), &daily, &wait_us),
				i < 200 ? SOURCES_TOO_FAST : SOURCES_OK);
		free(saved);
		sources_free(from);
		sources_free(to);
	}
}

Test(sources, shorter_period_does_not_inherit_the_wait_of_a_longer_one)
{
	struct sources *s = sources_new(1000);
	uint64_t wait_us;

	cr_expect_eq(sources_take(s, 1, at(0), &daily, &wait_us), SOURCES_OK);
	cr_expect_eq(sources_take(s, 1, at(1), &five_a_second, &wait_us), SOURCES_OK);
	sources_free(s);
}
