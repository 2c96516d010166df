/* Compares the CPU time of lookups in `allow` lists of several lengths, and of a linear search. */
#include "base/prng.h"
#include "config/routing/addr_set.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

enum { NETWORKS = 100000, LOOKUPS = 2000000, ROUNDS = 5 };

static struct addr random_address(struct prng *g)
{
	struct addr a = {.family = AF_INET};
	uint64_t bytes = prng_next(g);

	memcpy(a.ip, &bytes, 4);
	return a;
}

/* Returns the nanoseconds per lookup in the best round. Without a set, the search is linear. */
static double measure(const struct addr_set *set, const struct addr_prefix *all, size_t n)
{
	size_t lookups = set ? LOOKUPS : LOOKUPS / n;
	volatile bool found = false;
	clock_t best = 0;
	struct prng g;

	prng_init(&g, 2);
	for (int round = 0; round < ROUNDS; round++) {
		clock_t start = clock(), spent;

		for (size_t i = 0; i < lookups; i++) {
			struct addr a = random_address(&g);

			found = set ? addr_set_has(set, &a) : addr_in_any(&a, all, n);
		}
		spent = clock() - start;
		best = round == 0 || spent < best ? spent : best;
	}
	(void)found;
	return 1e9 * (double)best / CLOCKS_PER_SEC / (double)lookups;
}

int main(void)
{
	struct arena *arena = arena_new();
	struct addr_prefix *all = arena_array(arena, NETWORKS, sizeof(*all));
	struct prng g;
	double first = 1;

	prng_init(&g, 1);
	for (size_t i = 0; i < NETWORKS; i++)
		all[i] = (struct addr_prefix){random_address(&g), 24};
	puts("networks      ns  to 1 network  to linear");
	for (size_t n = 1; n <= NETWORKS; n *= 10) {
		double ns = measure(addr_set_new(arena, all, n), all, n);

		first = n == 1 ? ns : first;
		printf("%8zu %7.0f %13.1f %10.4f\n", n, ns, ns / first, ns / measure(NULL, all, n));
	}
	arena_free(arena);
	return 0;
}
