#include "config/routing/addr_set.h"

#include "base/prng.h"

#include <criterion/criterion.h>

/* Few byte values, so that networks nest and adjoin, and addresses fall on their edges. */
static struct addr random_address(struct prng *g)
{
	static const uint8_t bytes[] = {0, 0, 1, 127, 128, 255, 255};
	struct addr a = {.family = prng_below(g, 2) ? AF_INET : AF_INET6};

	for (size_t i = 0; i < (a.family == AF_INET ? 4u : 16u); i++)
		a.ip[i] = bytes[prng_below(g, sizeof(bytes))];
	return a;
}

static unsigned width(const struct addr *a)
{
	return a->family == AF_INET ? 32 : 128;
}

Test(addr_set, agrees_with_the_linear_search)
{
	unsigned results[2] = {0};

	for (unsigned seed = 0; seed < 400; seed++) {
		struct arena *arena = arena_new();
		struct addr_prefix all[100];
		const struct addr_set *set;
		size_t n = seed % 100;
		struct prng g;

		prng_init(&g, seed);
		for (size_t i = 0; i < n; i++) {
			all[i].addr = random_address(&g);
			all[i].bits = (uint8_t)prng_below(&g, width(&all[i].addr) + 1);
		}
		set = addr_set_new(arena, all, n);
		for (size_t i = 0; i < 300; i++) {
			struct addr a = i < 2 * n ? all[i / 2].addr : random_address(&g);
			uint64_t bit = prng_below(&g, width(&a));

			a.ip[bit / 8] ^= (uint8_t)(i % 2 << bit % 8);
			if (addr_set_has(set, &a) != addr_in_any(&a, all, n))
				cr_assert_fail("seed %u, address %zu", seed, i);
			results[addr_set_has(set, &a)]++;
		}
		cr_assert_not(addr_set_has(set, &(struct addr){.family = AF_UNSPEC}));
		arena_free(arena);
	}
	cr_expect(results[0] > 10000 && results[1] > 10000);
}

Test(addr_set, adjacent_networks_cover_their_union)
{
	const char *const texts[] = {
		"10.0.0.0/9", "10.128.0.0/9", "10.0.0.0/8", "10.0.0.0/7", "11.0.0.0/8", "::/0"};
	struct arena *arena = arena_new();
	struct addr_prefix p[6];

	for (size_t i = 0; i < 6; i++)
		cr_assert(addr_parse_prefix(texts[i], &p[i]));
	for (size_t i = 0; i < 6; i++) {
		cr_expect_eq(
			addr_set_covers(addr_set_new(arena, p, 2), &p[i]), i < 3, "%s", texts[i]);
		cr_expect_eq(
			addr_set_overlaps(addr_set_new(arena, p, 2), &p[i]), i < 4, "%s", texts[i]);
	}
	arena_free(arena);
}
