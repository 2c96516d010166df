/* Gathers evidence that IP packets, and not only ARP, pass between this host and its network.
 * Everything needs CAP_NET_RAW, and nothing blocks. The caller polls for the results. */
#ifndef VIPADDR_REACH_H
#define VIPADDR_REACH_H

#include "vipaddr/vipaddr.h"

/* --- pings --- */

struct vipaddr_ping {
	struct vipaddr_ip to;
	int fd; /* -1: closed */
	uint16_t id, sequence;
};

/* Opens a socket that receives only the replies with this `id`. Returns false on failure. */
bool vipaddr_ping_open(struct vipaddr_ping *p, const struct vipaddr_ip *to, uint16_t id);
void vipaddr_ping_close(struct vipaddr_ping *p);

/* Sends an echo request through the host's routes and firewall. `ifindex` is for a link-local address. */
void vipaddr_ping_send(struct vipaddr_ping *p, uint32_t ifindex);

/* Tests whether a reply has arrived since the last call. */
bool vipaddr_ping_has_reply(struct vipaddr_ping *p);

/* --- TCP handshakes on the wire, outside the host's firewall --- */

struct vipaddr_handshake {
	struct vipaddr_ip ip; /* of the server */
	uint16_t port, client_port;
	uint32_t ifindex;
	bool is_reply; /* a SYN-ACK that this host sent, and not a SYN that it received */
};

/* Returns a socket, or -1. Every packet of the host costs a little more until it is closed. */
int vipaddr_handshakes_open(void);

/* Reads one packet. Returns 1 for a handshake, 0 for another packet, and -1 if none is left. */
int vipaddr_handshakes_read(int fd, struct vipaddr_handshake *ret);

#endif
