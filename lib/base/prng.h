/* A seeded, reproducible random generator (xoshiro256**, Blackman and Vigna 2018). Not for keys. */
#ifndef BASE_PRNG_H
#define BASE_PRNG_H

#include <stdint.h>

struct prng {
	uint64_t s[4];
};

void prng_init(struct prng *g, uint64_t seed);
uint64_t prng_next(struct prng *g);

/* Returns a uniform number below `bound` (> 0). The bias is below bound / 2^64. */
static inline uint64_t prng_below(struct prng *g, uint64_t bound)
{
	return (uint64_t)(((unsigned __int128)prng_next(g) * bound) >> 64);
}

/* Mixes 64 bits with splitmix64's finalizer. 0 maps to 0. */
static inline uint64_t prng_mix(uint64_t x)
{
	x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
	x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
	return x ^ (x >> 31);
}

#endif
