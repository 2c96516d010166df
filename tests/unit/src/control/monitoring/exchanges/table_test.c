#include "control/monitoring/broken_hosts/table.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct exchange_table table;

static void release(void)
{
	exchange_table_release(&table);
}

TestSuite(exchange_table, .fini = release);

/* Returns whether the site then counts as looping. */
static bool redirect(const char *client, uint32_t from, uint32_t to, uint64_t now_ms)
{
	struct sample s = {
		.host = "a.test", .status = 302, .location = "x", .from = from, .to = to};

	addr_parse_ip(client, &s.client);
	exchange_table_add(&table, &s, now_ms);
	return exchange_table_find(&table, "a.test", "")->loops.count > 0;
}

Test(exchange_table, a_loop_is_found_although_its_halves_arrive_from_two_workers)
{
	for (int i = 0; i < 10; i++)
		cr_assert(!redirect("192.0.2.1", 1, 2, 1000));
	redirect("192.0.2.1", 2, 1, 1200);
	redirect("192.0.2.1", 2, 1, 1200);
	cr_expect(redirect("192.0.2.1", 2, 1, 1200));
}

Test(exchange_table, opposite_redirects_of_two_clients_are_no_loop)
{
	for (int i = 0; i < 20; i++)
		cr_assert(!redirect("192.0.2.1", 1, 2, 1000) && !redirect("192.0.2.2", 2, 1, 1000));
}

Test(exchange_table, a_monitor_that_gets_the_same_redirect_is_no_loop)
{
	for (uint64_t i = 1; i < 20; i++)
		cr_assert(!redirect("192.0.2.1", 1, 1, i * 5000));
}

Test(exchange_table, invented_hosts_neither_grow_the_table_nor_displace_a_named_host)
{
	struct sample s = {.host = "a.test", .backend = "app", .status = 200, .is_named = true};

	for (unsigned i = 1; i < 4 * EXCHANGE_SITES_MAX; i++) {
		exchange_table_add(&table, &s, i);
		snprintf(s.host, sizeof(s.host), "%u.a.test", i);
		s.is_named = false;
		s.status = 400;
	}
	cr_expect_eq(table.n, EXCHANGE_SITES_MAX);
	cr_expect(exchange_table_find(&table, "a.test", ""));
}
