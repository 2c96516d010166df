/* Tests whether an IP address belongs to this machine. */
#ifndef NET_LOCAL_ADDR_H
#define NET_LOCAL_ADDR_H

#include "net/addr.h"

/*
 * Returns whether an interface has this address now, ignoring port and scope. Also returns true for
 * the wildcard address, and if the interfaces cannot be listed.
 */
bool addr_is_local(const struct addr *a);

#endif
