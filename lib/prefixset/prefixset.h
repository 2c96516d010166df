/*
 * An immutable set of IP prefixes. Prefixes are merged into disjoint ranges, so a lookup is one
 * binary search. Addresses are 16 bytes in network order, with IPv4 mapped (::ffff:a.b.c.d, so a
 * /24 is a /120). Any thread may search.
 */
#ifndef PREFIXSET_PREFIXSET_H
#define PREFIXSET_PREFIXSET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct prefixset_prefix {
	uint8_t ip[16]; /* host bits are ignored */
	uint8_t bits;	/* prefix length, 0 to 128 */
};

struct prefixset;

/* Builds a set from a copy of the prefixes. Returns NULL if out of memory. */
struct prefixset *prefixset_new(const struct prefixset_prefix *prefixes, size_t n);
void prefixset_free(struct prefixset *s); /* NULL is allowed */

/* Build a set in the caller's memory: zero prefixset_size(n) bytes, add up to n prefixes, and finish. */
size_t prefixset_size(size_t n);
void prefixset_add(struct prefixset *s, struct prefixset_prefix p);
void prefixset_finish(struct prefixset *s);

/* Returns whether any prefix contains the address. NULL is the empty set. */
bool prefixset_has(const struct prefixset *s, const uint8_t ip[16]);

/* Return whether the set has any address of a prefix, and all of them. */
bool prefixset_overlaps(const struct prefixset *s, struct prefixset_prefix p);
bool prefixset_covers(const struct prefixset *s, struct prefixset_prefix p);

#endif
