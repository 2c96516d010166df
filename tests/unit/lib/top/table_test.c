#include "top/table.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

static struct top_table *table;
static struct top_report report;
static struct mono now = {UINT64_C(1000) * 60 * 1000 * 1000};

static void set_up(void)
{
	table = top_table_new(7);
}

static void tear_down(void)
{
	top_table_free(table);
	top_report_release(&report);
}

TestSuite(top, .init = set_up, .fini = tear_down);

static void add(const char *host, const char *target, uint32_t client, uint64_t us, int status)
{
	struct top_request q = {span_str(host), span_str(target), {[10] = 0xff, 0xff},
		{1, 100, status >= 500, status / 100 == 4, us, us}};

	for (int i = 0; i < 4; i++)
		q.client[15 - i] = (uint8_t)(client >> 8 * i);
	top_table_add(table, now, &q);
}

/* Returns the first row of a list, or NULL. */
static const struct top_row *first(const char *host, enum top_list list)
{
	top_report_release(&report);
	top_table_report(table, now, host, &report);
	top_report_merge(&report);
	return top_report_sort(&report, list, 1) > 0 ? report.rows : NULL;
}

Test(top, a_million_invented_paths_and_clients_hide_nothing_and_take_no_more_room)
{
	char path[32];

	add("a.test", "/slow", 1, 2500000, 200);
	add("a.test", "/broken", 1, 1000, 502);
	for (uint32_t i = 0; i < 1000000; i++) {
		snprintf(path, sizeof(path), "/scan/%u", i);
		add("a.test", path, 100 + i, 1000, 404);
		if (i > 500000 && i % 100 == 0)
			add("a.test", "/late", 2, 1000, 200);
	}
	cr_assert_str_eq(first("", TOP_SLOWEST)->name, "/slow");
	cr_assert_str_eq(first("", TOP_FAILING)->name, "/broken");
	cr_assert_str_eq(first("", TOP_CLIENTS)->name, "0.0.0.2");
	cr_assert_str_eq(first("", TOP_REQUESTED)->name, "/late");
	cr_assert_geq(report.rows->counts.requests, 4950);
	cr_assert_leq(report.n, (size_t)(TOP_PATH_SETS + TOP_CLIENT_SETS) * TOP_WAYS);
	cr_assert(report.is_approximate);

	now = mono_add_ms(now, UINT64_C(6) * 60 * 1000);
	cr_assert_null(first("", TOP_REQUESTED));
	cr_assert_not(report.is_approximate);
}

Test(top, requests_count_for_five_minutes_and_the_current_one)
{
	for (uint64_t minute = 1; minute <= 20; minute++) {
		add("a.test", "/", 1, 1, 200);
		cr_assert_eq(first("", TOP_REQUESTED)->counts.requests, minute < 6 ? minute : 6);
		now = mono_add_ms(now, 60000);
	}
	now = mono_add_ms(now, UINT64_C(3) * 60000);
	cr_assert_eq(first("", TOP_REQUESTED)->counts.requests, 2);
}

Test(top, spellings_of_a_host_are_added_up_and_a_host_can_be_selected)
{
	add("A.test:443", "/x?a", 1, 1000, 200);
	add("a.test", "https://a.test/x?b", 1, 3000, 200);
	add("b.test", "/x", 1, 1, 200);
	cr_assert_eq(first("", TOP_CLIENTS)->counts.requests, 3);
	cr_assert_eq(first("a.test", TOP_CLIENTS)->counts.requests, 2);
	cr_assert_eq(top_mean_us(&first("", TOP_REQUESTED)->counts), 2000);
	cr_assert_eq(report.rows->counts.max_us, 3000);
	cr_assert_null(first("c.test", TOP_REQUESTED));
	cr_assert_not(report.is_approximate);
}

Test(top, a_path_keeps_its_words_and_loses_its_secrets)
{
	static const char *const cases[][2] = {
		{"/2024-01-05-how-to-configure-a-load-balancer/", NULL},
		{"/wiki/List_Of_Countries_By_Population", NULL},
		{"/api/getUserProfileById", NULL},
		{"/wp-admin/admin-ajax.php", NULL},
		{"/reset/9f86d081884c7d659a2feaa0c55ad015", "/reset/***"},
		{"/f/123e4567-e89b-12d3-a456-426614174000/edit", "/f/***/edit"},
		{"/s/Xk3PqW7dRt9LmZa", "/s/***"},
		{"/t/abcdefghijklmnopqrstuvwxyz", "/t/***"},
		{"/cart;jsessionid=1", "/cart"},
		{"/a\x1b[2J\xff b", "/a?[2J??b"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		add("a.test", cases[i][0], 1, i + 1, 200);
		cr_assert_str_eq(first("", TOP_SLOWEST)->name, cases[i][cases[i][1] != NULL]);
	}
}

Test(top, a_sum_of_shortened_reports_is_approximate)
{
	uint8_t *bytes;
	size_t n;

	add("a.test", "/a", 1, 1, 200);
	add("a.test", "/b", 1, 1, 200);
	first("", TOP_CLIENTS);
	bytes = top_report_finish(&report, 1, &n);
	cr_assert(top_report_read(&report, span_of(bytes, n)) && !report.is_approximate);
	cr_assert(top_report_read(&report, span_of(bytes, n)) && report.is_approximate);
	cr_assert_not(top_report_read(&report, span_of(bytes, n - 1)));
	free(bytes);
}
