/* The state shared by the files of lib/vipaddr. */
#ifndef VIPADDR_PRIVATE_H
#define VIPADDR_PRIVATE_H

#include "vipaddr/vipaddr.h"

#include <libmnl/libmnl.h>

enum {
	VIPADDR_BUFFER = 32768, /* netlink dumps are split into messages of this size */
	VIPADDR_OWN_MACS = 16,
};

struct vipaddr {
	struct mnl_socket *request; /* for synchronous netlink requests */
	struct mnl_socket *monitor; /* for link and address notifications */
	int arp, nd;		    /* raw sockets; nd is -1 where the kernel has no IPv6 */
	int epoll;		    /* watches the monitor and both raw sockets */
	bool arp_was_first;	    /* which raw socket was read first last time */
	unsigned sequence;
	size_t received_bytes, received_at; /* bytes received into the buffer, and bytes consumed */
	_Alignas(struct nlmsghdr) uint8_t received[VIPADDR_BUFFER];
	/* our MAC addresses, to ignore our own packets */
	uint8_t own_macs[VIPADDR_OWN_MACS][VIPADDR_MAC_BYTES];
	size_t n_own_macs;
};

/*
 * Sends a netlink request and passes each response message to `cb`, which is NULL if only an
 * acknowledgement is expected. Returns 0 or a negative errno.
 */
int vipaddr_exchange(
	struct mnl_socket *nl, unsigned sequence, struct nlmsghdr *request, mnl_cb_t cb, void *arg);

/* Finds the source address that the kernel would use to reach `to`. Fails if there is none. */
bool vipaddr_source(
	struct vipaddr *v, const struct vipaddr_ip *to, uint32_t ifindex, struct vipaddr_ip *ret);

#endif
