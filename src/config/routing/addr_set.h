/* An immutable set of networks with the results of addr_in_any(), at the cost of a binary search.
 * The families are separate, so ::/0 contains no IPv4 address. NULL is the empty set. Any thread may
 * search. */
#ifndef CONFIG_ROUTING_ADDR_SET_H
#define CONFIG_ROUTING_ADDR_SET_H

#include "base/arena.h"
#include "net/addr.h"

struct addr_set;

/* Builds a set from a copy of the networks. The arena owns it. */
const struct addr_set *addr_set_new(struct arena *a, const struct addr_prefix *all, size_t n);

bool addr_set_has(const struct addr_set *s, const struct addr *a);

/* Test whether the set has any address of a network, and all of them. */
bool addr_set_overlaps(const struct addr_set *s, const struct addr_prefix *p);
bool addr_set_covers(const struct addr_set *s, const struct addr_prefix *p);

#endif
