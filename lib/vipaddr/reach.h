/* Gathers evidence that IP packets, and not only ARP, pass between this host and its network.
 * Everything needs CAP_NET_RAW, and nothing blocks. The caller polls for the results. */
#ifndef VIPADDR_REACH_H
#define VIPADDR_REACH_H

#include "vipaddr/vipaddr.h"

struct vipaddr_ping {
	struct vipaddr_ip to;
	int fd; /* -1: closed */
	uint16_t id, sequence;
};

/* Opens a socket that receives only the replies with this `id`. Returns false on failure. */
bool vipaddr_ping_open(struct vipaddr_ping *p, const struct vipaddr_ip *to, uint16_t id);
void vipaddr_ping_close(struct vipaddr_ping *p);

/* Sends an echo request through the host's firewall and this interface, even if a tunnel has a better route. */
void vipaddr_ping_send(struct vipaddr_ping *p, uint32_t ifindex);

/* Tests whether a reply has arrived since the last call. */
bool vipaddr_ping_has_reply(struct vipaddr_ping *p);

#endif
