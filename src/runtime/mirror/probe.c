#include "config-build.h"

#include "runtime/mirror/probe.h"

#include "mirror/rewrite.h"
#include "runtime/mirror/routes.h"

#include <net/ethernet.h>
#include <netinet/in.h>
#include <netpacket/packet.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>

enum { ETHERTYPE_EXPERIMENTAL = 0x88b5, LINK_BUFFER_BYTES = 4 << 20 };

/* With protocol 0, the socket receives nothing. A takeover probes all connections at once, and
 * their packets may wait for ARP. */
int mirror_open_link(void)
{
	int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return -1;
	setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &(int){LINK_BUFFER_BYTES}, sizeof(int));
	if (setsockopt(fd, SOL_SOCKET, SO_PRIORITY, &(int){MIRROR_SEND_PRIORITY}, sizeof(int)) == 0)
		return fd;
	close(fd);
	return -1;
}

/* The egress program replaces the destination. Without it, the frame reaches no host. */
static void send_frame(const struct mirror_table *t, uint32_t ifindex, uint8_t hop, uint16_t type,
	struct iovec parts[2])
{
	struct sockaddr_ll to = {.sll_family = AF_PACKET,
		.sll_protocol = htons(type),
		.sll_ifindex = (int)ifindex,
		.sll_halen = ETH_ALEN,
		.sll_addr = {0x02, 0, 0, 0, 0, hop}};
	const struct msghdr message = {
		.msg_name = &to, .msg_namelen = sizeof(to), .msg_iov = parts, .msg_iovlen = 2};

	sendmsg(t->link_fd, &message, 0);
}

bool mirror_egress_runs(const struct mirror_table *t, uint32_t ifindex)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	uint64_t *tested = &t->words[MIRROR_WORD_TESTED];
	uint8_t padding[ETH_ZLEN] = {0};
	bool runs;

	if (t->link_fd < 0)
		return true;
	pthread_mutex_lock(&lock);
	__atomic_store_n(tested, 0, __ATOMIC_SEQ_CST);
	send_frame(t, ifindex, MIRROR_HOP_NONE, ETHERTYPE_EXPERIMENTAL,
		(struct iovec[2]){{padding, sizeof(padding)}});
	runs = __atomic_load_n(tested, __ATOMIC_SEQ_CST) == ifindex;
	pthread_mutex_unlock(&lock);
	return runs;
}

/* The kernel routes by the source in the control message, not by the one in the packet. It refuses
 * an IPv6 source that this node no longer has. */
static void send_raw(
	const struct mirror_table *t, const struct mirror_end *e, struct iovec parts[2])
{
	struct addr peer = addr_from_ipv6((const uint8_t *)e->tuple.peer, 0);
	struct in_pktinfo from4 = {.ipi_spec_dst = {e->tuple.local[3]}};
	struct in6_pktinfo from6 = {0};
	bool is_v4 = peer.family == AF_INET;
	size_t n = is_v4 ? sizeof(from4) : sizeof(from6);
	int fd = t->fds[is_v4 ? MIRROR_FD_RAW4 : MIRROR_FD_RAW6];
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(from6))] = {0};
	struct cmsghdr *header = (void *)control;
	struct sockaddr_storage to;
	struct msghdr message = {.msg_name = &to,
		.msg_namelen = addr_to_sockaddr(&peer, &to),
		.msg_iov = parts,
		.msg_iovlen = 2,
		.msg_control = control,
		.msg_controllen = CMSG_SPACE(n)};

	memcpy(&from6.ipi6_addr, e->tuple.local, sizeof(from6.ipi6_addr));
	header->cmsg_len = CMSG_LEN(n);
	header->cmsg_level = is_v4 ? IPPROTO_IP : IPPROTO_IPV6;
	header->cmsg_type = is_v4 ? IP_PKTINFO : IPV6_PKTINFO;
	memcpy(CMSG_DATA(header), is_v4 ? (void *)&from4 : &from6, n);
	if (sendmsg(fd, &message, 0) >= 0)
		return;
	message.msg_controllen = 0;
	sendmsg(fd, &message, 0);
}

static void send_packet(
	const struct mirror_table *t, const struct mirror_end *e, struct mirror_packet *p)
{
	struct iovec parts[2] = {{&p->ip, p->ip_bytes}, {&p->l4, p->l4_bytes}};

	if (t->link_fd < 0)
		send_raw(t, e, parts);
	else
		send_frame(t, MIRROR_LOAD(e->ifindex), e->hop,
			p->ip_bytes == MIRROR_IP4_BYTES ? ETHERTYPE_IP : ETHERTYPE_IPV6, parts);
}

struct probe {
	enum mirror_probe_at at;
	bool is_reset, has_timestamps;
};

/* On a raw socket, the egress program fills in the probe after the firewall has seen it. */
static void send_probe(const struct mirror_table *t, const struct mirror_slot *s, unsigned side,
	struct probe probe)
{
	struct mirror_packet p;

	mirror_build_probe(&p, &s->end[side].tuple, probe.has_timestamps, probe.at);
	if (t->link_fd >= 0) {
		mirror_parse_options(&p);
		mirror_fill_probe(s, side, probe.is_reset, &p);
		mirror_set_checksum(&p);
	}
	send_packet(t, &s->end[side], &p);
}

/* Linux silently discards a probe whose timestamp is older than the last one it has seen, and a
 * copy's timestamp may be that old. Other systems may discard a probe without a timestamp. */
static void send_keepalive(const struct mirror_table *t, const struct mirror_slot *s, unsigned side)
{
	if (s->has_timestamps)
		send_probe(t, s, side, (struct probe){MIRROR_AT_ACKED, false, true});
	send_probe(t, s, side, (struct probe){MIRROR_AT_ACKED, false, false});
}

static void send_resets(const struct mirror_table *t, const struct mirror_slot *s, unsigned side)
{
	const struct mirror_end *e = &s->end[side], *other = &s->end[!side];
	uint32_t acked = mirror_last_ack(e), sent = mirror_forwarded_end(other);

	send_probe(t, s, side, (struct probe){MIRROR_AT_ACKED, true, s->has_timestamps});
	if (sent != acked)
		send_probe(t, s, side, (struct probe){MIRROR_AT_SENT, true, s->has_timestamps});
	if (e->peer_ack != 0 && e->peer_ack != acked && e->peer_ack != sent)
		send_probe(t, s, side, (struct probe){MIRROR_AT_HEARD, true, s->has_timestamps});
}

/* A peer that has accepted the reset would answer the keepalive probe with a RST of its own, so that
 * is sent only to a peer from which this node has had no packet, or an unexpected one. */
void mirror_probe_side(const struct mirror_table *t, struct mirror_slot *s, unsigned side)
{
	struct mirror_end *e = &s->end[side];

	if (e->is_reused || mirror_routes_update(t, e) != MIRROR_NO_OBSTACLE)
		return;
	if (mirror_state_of(s) != MIRROR_RESET)
		return send_keepalive(t, s, side);
	if (t->link_fd >= 0 && !e->sent_rst && e->peer_ack != mirror_last_ack(e))
		send_keepalive(t, s, side);
	send_resets(t, s, side);
}

/* Both routes must be known before the first answer arrives. */
void mirror_table_probe(const struct mirror_table *t, const struct mirror_slot *s)
{
	struct mirror_slot *slot = &t->slots[s - t->slots];

	if (slot->end[MIRROR_SERVER].hop == MIRROR_HOP_UNKNOWN)
		mirror_routes_update(t, &slot->end[MIRROR_SERVER]);
	for (unsigned side = 0; side < MIRROR_SIDES; side++)
		mirror_probe_side(t, slot, side);
}

void mirror_send_too_big(const struct mirror_table *t, const struct mirror_slot *s, unsigned side)
{
	struct mirror_packet p = {0};

	mirror_report_mtu(s, side, &p);
	if (side == MIRROR_SERVER)
		__atomic_store_n(
			&t->words[MIRROR_WORD_TOO_BIG], mono_now().us * 1000, __ATOMIC_RELAXED);
	send_packet(t, &s->end[side], &p);
}
