#include "runtime/contention.h"

#include <criterion/criterion.h>

enum { WITHIN_MS = 2000 };

static struct contention table;
static const struct mono start = {UINT64_C(1000000000)};

Test(contention, each_client_costs_one_stalled_request)
{
	uint64_t key = contention_backend_key(3);

	contention_add_demand(&table, key, start, WITHIN_MS);
	contention_add_demand(&table, key, start, WITHIN_MS);
	cr_assert_not(contention_take_demand(&table, contention_backend_key(4), start, WITHIN_MS));
	cr_assert(contention_take_demand(&table, key, start, WITHIN_MS));
	cr_assert(contention_take_demand(&table, key, start, WITHIN_MS));
	cr_assert_not(contention_take_demand(&table, key, start, WITHIN_MS));
}

Test(contention, old_demand_expires_and_is_not_revived)
{
	struct mono later = mono_add_ms(start, WITHIN_MS + 1000);
	uint64_t key = contention_server_key(1);

	for (int i = 0; i < 1000; i++)
		contention_add_demand(&table, key, start, WITHIN_MS);
	cr_assert(contention_is_recent(&table, key, start, WITHIN_MS));
	cr_assert_not(contention_take_demand(&table, key, later, WITHIN_MS));
	contention_add_demand(&table, key, later, WITHIN_MS);
	cr_assert(contention_take_demand(&table, key, later, WITHIN_MS));
	cr_assert_not(contention_take_demand(&table, key, later, WITHIN_MS));
}
