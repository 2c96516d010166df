/* Sends a request to the kernel's routing netlink, and finds attributes in the replies. */
#ifndef CONTROL_FAILOVER_MIRROR_NETLINK_H
#define CONTROL_FAILOVER_MIRROR_NETLINK_H

#include <libmnl/libmnl.h>

/* Passes each reply to `cb`, which may be NULL. Returns 0 or an errno. */
int mirror_netlink_exchange(const struct nlmsghdr *request, mnl_cb_t cb, void *arg);

/* Finds an attribute of a message whose fixed header has `head_bytes`, or returns NULL. */
const struct nlattr *mirror_netlink_attribute(
	const struct nlmsghdr *message, size_t head_bytes, uint16_t type);

/* Finds an attribute inside `nest`, which may be NULL, or returns NULL. */
const struct nlattr *mirror_netlink_nested(const struct nlattr *nest, uint16_t type);

#endif
