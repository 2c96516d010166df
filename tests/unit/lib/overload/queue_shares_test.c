#include "overload/queue_shares.h"

#include <criterion/criterion.h>

static struct queue_shares shares;
static struct queue_shares_table table;

static void add(uint64_t key, unsigned n)
{
	while (n-- > 0)
		queue_shares_add(&shares, &table, key);
}

Test(queue_shares, second_address_gets_half)
{
	unsigned admitted = 0;
	uint64_t key;

	add(1, 10);
	cr_expect(!queue_shares_admit(&shares, &table, 1));
	for (; queue_shares_admit(&shares, &table, 2); admitted++) {
		add(2, 1);
		cr_assert(queue_shares_find_excess(&shares, &table, &key) && key == 1);
		cr_assert(queue_shares_claim_excess(&shares));
		queue_shares_remove(&table, key);
	}
	cr_expect(admitted == 5);
	cr_expect(!queue_shares_claim_excess(&shares));
}

Test(queue_shares, only_entry_of_an_address_is_not_displaced)
{
	add(1, 1);
	cr_expect(!queue_shares_admit(&shares, &table, 2));
}

Test(queue_shares, excess_is_bounded_while_no_worker_claims_it)
{
	unsigned admitted = 0;

	add(1, 10);
	for (uint64_t key = 2; key < 100; key++)
		admitted += queue_shares_admit(&shares, &table, key);
	cr_expect(admitted == 9);
}
