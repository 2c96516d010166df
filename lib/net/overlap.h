/*
 * Compares the addresses of listening sockets. A wildcard overlaps the specific addresses of its port,
 * and the kernel binds both only if both sockets have SO_REUSEPORT and belong to one user. Any thread.
 */
#ifndef NET_OVERLAP_H
#define NET_OVERLAP_H

#include "net/addr.h"

/* Tests whether a socket that is bound to `bound` gets the traffic for `a`. The IPv6 wildcard is
 * dual-stack. */
bool overlap_covers(const struct addr *bound, const struct addr *a);

static inline bool overlap_exists(const struct addr *a, const struct addr *b)
{
	return overlap_covers(a, b) || overlap_covers(b, a);
}

/* Tests whether the caller has a socket that is bound to exactly this address. */
typedef bool overlap_is_own(const void *arg, const struct addr *bound);

/* Tests whether another program listens on an address that overlaps `addr`. With SO_REUSEPORT, bind()
 * does not notice such a program if it runs as the same user. Returns false if the kernel cannot list
 * its sockets. */
bool overlap_has_foreign(
	const struct addr *addr, bool udp, overlap_is_own *is_own, const void *arg);

#endif
