#include "vipaddr/reach.h"

#include "vipaddr/packet.h"

#include <arpa/inet.h>
#include <linux/filter.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { REPLIES_AT_ONCE = 16, HEADERS_BYTES = 80 };

static int open_filtered(int family, int type, int protocol, const struct sock_fprog *program)
{
	int fd = socket(family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, protocol);

	if (fd >= 0 &&
		setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, program, sizeof(*program)) < 0) {
		close(fd);
		return -1;
	}
	return fd;
}

union socket_address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

bool vipaddr_ping_open(struct vipaddr_ping *p, const struct vipaddr_ip *to, uint16_t id)
{
	bool v4 = vipaddr_ip_is_v4(to);
	struct sock_filter code[] = {
		/* A raw socket gets the IPv4 header, but not the IPv6 header. */
		BPF_STMT(v4 ? BPF_LDX | BPF_B | BPF_MSH : BPF_LDX | BPF_IMM, 0),
		BPF_STMT(BPF_LD | BPF_B | BPF_IND, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, v4 ? PACKET_ECHO_REPLY : PACKET_ECHO6_REPLY, 0,
			3),
		BPF_STMT(BPF_LD | BPF_H | BPF_IND, 4),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, id, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, HEADERS_BYTES),
		BPF_STMT(BPF_RET | BPF_K, 0),
	};
	const struct sock_fprog program = {sizeof(code) / sizeof(code[0]), code};

	*p = (struct vipaddr_ping){.to = *to, .id = id};
	p->fd = open_filtered(
		v4 ? AF_INET : AF_INET6, SOCK_RAW, v4 ? IPPROTO_ICMP : IPPROTO_ICMPV6, &program);
	if (p->fd >= 0)
		vipaddr_ping_has_reply(p); /* discards what arrived before the filter */
	return p->fd >= 0;
}

void vipaddr_ping_close(struct vipaddr_ping *p)
{
	if (p->fd >= 0)
		close(p->fd);
	p->fd = -1;
}

void vipaddr_ping_send(struct vipaddr_ping *p, uint32_t ifindex)
{
	union socket_address to = {.v6 = {.sin6_family = AF_INET6, .sin6_scope_id = ifindex}};
	bool v4 = vipaddr_ip_is_v4(&p->to);
	uint8_t packet[PACKET_ECHO_BYTES];

	if (v4) {
		to.v4 = (struct sockaddr_in){.sin_family = AF_INET};
		memcpy(&to.v4.sin_addr, p->to.bytes + 12, 4);
	} else {
		memcpy(&to.v6.sin6_addr, p->to.bytes, 16);
	}
	packet_echo_request(packet, v4, p->id, ++p->sequence);
	/* An error is a lost ping like any other. */
	(void)setsockopt(p->fd, SOL_SOCKET, SO_BINDTOIFINDEX, &ifindex, sizeof(ifindex));
	(void)sendto(p->fd, packet, sizeof(packet), 0, &to.any, v4 ? sizeof(to.v4) : sizeof(to.v6));
}

bool vipaddr_ping_has_reply(struct vipaddr_ping *p)
{
	bool has_reply = false;

	for (int i = 0; i < REPLIES_AT_ONCE; i++) {
		union socket_address from = {.v6 = {0}};
		socklen_t size = sizeof(from);
		uint8_t byte;

		if (recvfrom(p->fd, &byte, 1, 0, &from.any, &size) < 0)
			break;
		has_reply |= from.any.sa_family == AF_INET
				     ? memcmp(&from.v4.sin_addr, p->to.bytes + 12, 4) == 0
				     : memcmp(&from.v6.sin6_addr, p->to.bytes, 16) == 0;
	}
	return has_reply;
}
