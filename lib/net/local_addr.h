/* Finds out about this machine's own IP addresses. */
#ifndef NET_LOCAL_ADDR_H
#define NET_LOCAL_ADDR_H

#include "net/addr.h"

/*
 * Returns whether an interface has this address now, ignoring port and scope. Also returns true for
 * the wildcard address, and if the interfaces cannot be listed.
 */
bool addr_is_local(const struct addr *a);

/* Returns whether one of this machine's interfaces has this Ethernet address. */
bool mac_is_local(const uint8_t mac[6]);

/* Finds the network of one of this machine's addresses. Returns false if it has none. */
bool addr_local_network(const struct addr *a, struct addr_prefix *ret);

/* Finds the source address that the routing table selects for a host or a network. A prefix length
 * of 0 means the default route. Sends nothing. Returns false if there is no route. */
bool addr_source_for(const struct addr_prefix *to, struct addr *ret);

/* Tests whether the routing table leads to this machine. Unlike addr_is_local(), this does not list the
 * interfaces, which is slow beside many containers, and it returns false after an error. */
bool addr_is_routed_here(const struct addr *a);

/* Finds the source address of the IPv6 route to the Internet, but never a temporary one (RFC 8981). */
bool addr_stable_ipv6(struct addr *ret);

/* Tests whether a machine can have this address on the Internet. Documentation ranges count as public. */
bool addr_is_public(const struct addr *a);

#endif
