/* Parses rtnetlink(7) messages into the structs of vipaddr.h. No I/O. */
#ifndef VIPADDR_NETLINK_PARSE_H
#define VIPADDR_NETLINK_PARSE_H

#include "vipaddr/vipaddr.h"

#include <linux/netlink.h>

/*
 * Returns whether the message fits into `left` bytes. mnl_nlmsg_ok() is not used, because it reads
 * a length above 2^31 as negative and accepts it.
 */
static inline bool netlink_is_complete(const struct nlmsghdr *message, size_t left)
{
	return left >= sizeof(*message) && message->nlmsg_len >= sizeof(*message) &&
	       message->nlmsg_len <= left;
}

/* Converts a notification to an event. Fails if it is irrelevant or exceeds `left` bytes. */
bool netlink_parse_event(const struct nlmsghdr *message, size_t left, struct vipaddr_event *ret);

bool netlink_parse_address(const struct nlmsghdr *message, struct vipaddr_entry *ret);
bool netlink_parse_link(const struct nlmsghdr *message, struct vipaddr_link *ret);

struct netlink_route {
	struct vipaddr_ip gateway, source;
	bool has_gateway, has_source;
	bool is_default; /* a default route of the main table */
	/* an IPv4 main-table route that a dump lists after all default routes */
	bool is_beyond_default;
	uint32_t ifindex, metric;
};

/* Parses a route. Of several next hops, it takes the first on interface `ifindex` (0: any). */
bool netlink_parse_route(
	const struct nlmsghdr *message, uint32_t ifindex, struct netlink_route *ret);

#endif
