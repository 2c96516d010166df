#include "base/asan.h"
#include "base/prng.h"
#include "data/stream/name_table.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* There are more names than the table keeps unreferenced, and many share a cache entry. */
Test(name_table, equal_names_share_a_pair_across_evictions)
{
	enum { PAIRS = 2000, HELD = 100 };
	static const uint8_t key[NAME_TABLE_KEY_BYTES] = "key";
	struct name_pair *held[HELD] = {0};
	unsigned ids[HELD] = {0};
	struct name_table table;
	struct prng prng;

	prng_init(&prng, 1);
	cr_assert(name_table_init(&table, key));
	for (unsigned i = 0; i < 20000; i++) {
		unsigned id = prng_next(&prng) % (i % 2 ? PAIRS : 20), at = i % HELD;
		struct span alpn = span_str(id % 2 ? "h2" : "");
		char name[32] = "";

		if (id > 1)
			snprintf(name, sizeof(name), "%u.example", id / 2);
		name_table_put(&table, held[at]);
		held[at] = name_table_get(&table, span_str(name), alpn);
		ids[at] = id;
		if (!span_eq(name_pair_sni(held[at]), span_str(name)) ||
			!span_eq(name_pair_alpn(held[at]), alpn))
			cr_assert_fail("wrong pair for %u", id);
		for (unsigned k = 0; k < HELD; k++)
			if (held[k] && (ids[k] == id) != (held[k] == held[at]))
				cr_assert_fail("pairs %u and %u", id, ids[k]);
	}
	for (unsigned k = 0; k < HELD; k++)
		name_table_put(&table, held[k]);
	name_table_release(&table);
}

#if ASAN_ENABLED
Test(name_table, unreferenced_pair_is_poisoned)
{
	static const uint8_t key[NAME_TABLE_KEY_BYTES] = "key";
	struct name_table table;
	struct name_pair *pair;

	cr_assert(name_table_init(&table, key));
	pair = name_table_get(&table, span_str("a.example"), span_str("h2"));
	name_table_put(&table, pair);
	cr_expect(asan_is_poisoned(&pair->host));
	name_table_release(&table);
}
#endif
