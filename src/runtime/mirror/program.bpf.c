/* The two tc programs of mirrored connections. They move packet headers between the kernel and
 * lib/mirror, which has all the logic. No helper here is restricted to GPL programs. */
#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/pkt_cls.h>

#include <bpf/bpf_helpers.h>

#include "mirror/packet.c"
#include "mirror/rewrite.c"

/* Keeps the compiler from checking a copy of a value, which older verifiers do not follow. */
#define KEEP_IN_REGISTER(value) __asm__ volatile("" : "+r"(value))

enum { FAMILY_IP4 = 2, FAMILY_IP6 = 10, NEXT_HOP_BY_HOP = 0, JUMBO_BYTES = 8 };

/* Values of tc_index. A packet passes the egress program again after a redirection, and on the
 * interface below a bridge, bond or macvlan. */
enum { TAG_HANDLED = 0x4d52, TAG_LOCAL };

/* The value is twice the slot's index, plus the side. The daemon sets both capacities. */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__uint(key_size, sizeof(struct mirror_tuple));
	__uint(value_size, sizeof(uint32_t));
} mirror_tuples SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(map_flags, BPF_F_MMAPABLE);
	__uint(key_size, sizeof(uint32_t));
	__uint(value_size, sizeof(struct mirror_slot));
} mirror_slots SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(map_flags, BPF_F_MMAPABLE);
	__uint(max_entries, MIRROR_WORDS);
	__uint(key_size, sizeof(uint32_t));
	__uint(value_size, sizeof(uint64_t));
} mirror_words SEC(".maps");

/* Linux 5.15 does not allow all variable offsets on the stack. */
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__uint(key_size, sizeof(uint32_t));
	__uint(value_size, sizeof(struct mirror_packet));
} mirror_scratch SEC(".maps");

MIRROR_STATIC uint64_t *word(uint32_t index)
{
	return bpf_map_lookup_elem(&mirror_words, &index);
}

MIRROR_STATIC void set_word(uint32_t index, uint64_t value)
{
	uint64_t *w = word(index);

	if (w)
		*w = value;
}

MIRROR_STATIC void count_drop(uint32_t reason)
{
	uint64_t *counter = word(MIRROR_WORD_DROPS + reason);

	if (counter)
		__sync_fetch_and_add(counter, 1);
}

/* --- reading --- */

/* Some kernels give an IPv6 BIG TCP packet a hop-by-hop header with its length. lib/mirror sees the
 * packet without it, and store() keeps it. */
MIRROR_STATIC bool skip_jumbo(struct __sk_buff *skb, struct mirror_packet *p)
{
	union mirror_ip *ip = (void *)p->raw;

	p->jumbo_bytes = 0;
	if (ip->v4.version >> 4 != 6 || ip->v6.protocol != NEXT_HOP_BY_HOP || ip->v6.length != 0)
		return true;
	ip->v6.protocol = *(uint8_t *)&p->raw[MIRROR_IP6_BYTES / 4];
	p->jumbo_bytes = JUMBO_BYTES;
	p->size -= JUMBO_BYTES;
	return bpf_skb_load_bytes(skb, ETH_HLEN + MIRROR_IP6_BYTES + JUMBO_BYTES,
		       &p->raw[MIRROR_IP6_BYTES / 4], MIRROR_L4_BYTES) == 0;
}

MIRROR_STATIC struct mirror_packet *load(struct __sk_buff *skb, bool is_outgoing)
{
	struct mirror_packet *p = bpf_map_lookup_elem(&mirror_scratch, &(uint32_t){0});
	uint64_t n = skb->len - ETH_HLEN;

	if (!p || (skb->protocol != mirror_be16(ETH_P_IP) &&
			  skb->protocol != mirror_be16(ETH_P_IPV6)))
		return NULL;
	p->size = n;
	if (n > sizeof(p->raw))
		n = sizeof(p->raw);
	KEEP_IN_REGISTER(n);
	if (n < MIRROR_IP6_BYTES || bpf_skb_load_bytes(skb, ETH_HLEN, p->raw, n) < 0)
		return NULL;
	p->length = n;
	p->ifindex = skb->ifindex;
	p->mark = skb->mark;
	p->segment_size = skb->gso_size;
	return skip_jumbo(skb, p) && mirror_parse(p, is_outgoing) ? p : NULL;
}

/* On a bridge's port, a frame for the bridge looks like one for another host, and still has its VLAN tag. */
MIRROR_STATIC bool is_for_bridge(struct __sk_buff *skb)
{
	uint64_t destination = 0;

	if (bpf_skb_load_bytes(skb, 0, &destination, ETH_ALEN) < 0)
		return false;
	for (uint32_t i = 0; i < MIRROR_MACS; i++) {
		const uint64_t *mac = word(MIRROR_WORD_MACS + i);

		if (!mac || *mac == 0)
			return false;
		if (*mac == destination)
			return true;
	}
	return false;
}

MIRROR_STATIC bool is_for_host(struct __sk_buff *skb)
{
	return (skb->pkt_type == PACKET_HOST && !skb->vlan_present) || is_for_bridge(skb);
}

/* Tests whether a socket listens where the client has connected. */
MIRROR_STATIC bool is_listening(struct __sk_buff *skb, const struct mirror_tuple *t)
{
	struct bpf_sock_tuple key = {0};
	struct bpf_sock *socket;
	bool listens;

	if (mirror_is_v4(t->peer)) {
		key.ipv4.daddr = t->local[3];
		key.ipv4.dport = t->local_port;
		socket = bpf_skc_lookup_tcp(skb, &key, sizeof(key.ipv4), BPF_F_CURRENT_NETNS, 0);
	} else {
		__builtin_memcpy(key.ipv6.daddr, t->local, sizeof(t->local));
		key.ipv6.dport = t->local_port;
		socket = bpf_skc_lookup_tcp(skb, &key, sizeof(key.ipv6), BPF_F_CURRENT_NETNS, 0);
	}
	if (!socket)
		return false;
	listens = socket->state == BPF_TCP_LISTEN;
	bpf_sk_release(socket);
	return listens;
}

/* A daemon that has let its lease expire but still listens is frozen, not dead. The listener may
 * also be another program's, so new connections are left alone. */
MIRROR_STATIC struct mirror_slot *find(
	struct __sk_buff *skb, const struct mirror_packet *p, unsigned *ret_side)
{
	const uint32_t *entry = bpf_map_lookup_elem(&mirror_tuples, &p->tuple);
	const uint64_t *until;
	struct mirror_slot *s;

	if (!entry)
		return NULL;
	*ret_side = *entry & 1;
	s = bpf_map_lookup_elem(&mirror_slots, &(uint32_t){*entry >> 1});
	until = word(MIRROR_WORD_LEASE);
	if (!s || !until)
		return NULL;
	if (bpf_ktime_get_ns() <= *until)
		return s;
	if (!p->is_icmp && p->l4.tcp.flags & MIRROR_SYN)
		return NULL;
	return is_listening(skb, &s->end[MIRROR_CLIENT].tuple) ? s : NULL;
}

/* --- writing --- */

/* Does what the bridge would have done for a frame to this host. Returns false on failure. */
MIRROR_STATIC bool leave_port(struct __sk_buff *skb)
{
	if (skb->pkt_type != PACKET_HOST)
		bpf_skb_change_type(skb, PACKET_HOST);
	return !skb->vlan_present || bpf_skb_vlan_pop(skb) == 0;
}

/* Writes the headers back. Returns false on failure. */
MIRROR_STATIC bool store(struct __sk_buff *skb, struct mirror_packet *p)
{
	bool is_v4 = p->ip_bytes == MIRROR_IP4_BYTES;
	uint16_t protocol = mirror_be16(is_v4 ? ETH_P_IP : ETH_P_IPV6);
	uint32_t l4 = ETH_HLEN + p->ip_bytes + p->jumbo_bytes,
		 check = l4 + __builtin_offsetof(union mirror_l4, tcp.check);
	uint64_t n;

	if (p->jumbo_bytes) {
		if (is_v4 || p->is_icmp)
			return false;
		p->ip.v6.protocol = NEXT_HOP_BY_HOP;
		p->ip.v6.length = 0;
	}
	if (skb->protocol != protocol && bpf_skb_change_proto(skb, protocol, 0) < 0)
		return false;
	if (p->is_icmp && bpf_skb_change_tail(skb, l4 + p->l4_bytes, 0) < 0)
		return false;
	if (bpf_skb_store_bytes(
		    skb, ETH_HLEN, &p->ip, is_v4 ? MIRROR_IP4_BYTES : MIRROR_IP6_BYTES, 0) < 0)
		return false;
	/* No call comes between the check and the use: Linux 5.10 forgets the bounds of a spilled value. */
	n = p->l4_bytes;
	KEEP_IN_REGISTER(n);
	if (n < sizeof(p->l4.tcp) || n > sizeof(p->l4) ||
		bpf_skb_store_bytes(skb, l4, &p->l4, n, 0) < 0)
		return false;
	return p->is_icmp ||
	       (bpf_l4_csum_replace(skb, check, 0, p->pseudo_change, BPF_F_PSEUDO_HDR) == 0 &&
		       bpf_l4_csum_replace(skb, check, 0, p->header_change, 0) == 0);
}

/* Sends the packet to its next hop. Only a local route lets a packet from the VIP into this host. The
 * kernel finds that route on the interface that has the address, whose egress program then moves the
 * packet to the loopback interface. */
MIRROR_STATIC int send(
	struct __sk_buff *skb, uint32_t ifindex, uint32_t hop, const uint32_t peer[4])
{
	struct bpf_redir_neigh next = {.nh_family = FAMILY_IP6};

	skb->tc_index = hop == MIRROR_HOP_LOCAL ? TAG_LOCAL : TAG_HANDLED;
	if (hop < MIRROR_HOP_DIRECT)
		return bpf_redirect_neigh(ifindex, NULL, 0, 0);
	if (hop == MIRROR_HOP_DIRECT) {
		__builtin_memcpy(next.ipv6_nh, peer, 16);
	} else {
		const uint32_t *high = (void *)word(MIRROR_WORD_GATEWAYS + 2 * hop);
		const uint32_t *low = (void *)word(MIRROR_WORD_GATEWAYS + 2 * hop + 1);

		if (!high || !low)
			return TC_ACT_SHOT;
		__builtin_memcpy(&next.ipv6_nh[0], high, 8);
		__builtin_memcpy(&next.ipv6_nh[2], low, 8);
	}
	if (mirror_is_v4(next.ipv6_nh)) {
		next.nh_family = FAMILY_IP4;
		next.ipv4_nh = next.ipv6_nh[3];
	}
	return bpf_redirect_neigh(ifindex, &next, sizeof(next), 0);
}

MIRROR_STATIC int send_to(struct __sk_buff *skb, const struct mirror_end *to)
{
	return send(skb, to->ifindex ? to->ifindex : skb->ifindex, to->hop, to->tuple.peer);
}

/* Sends a finished packet of the daemon. Any other frame only tests that this program runs. */
MIRROR_STATIC int send_for_daemon(struct __sk_buff *skb)
{
	uint32_t peer[4] = {0, 0, mirror_be32(0xffff), 0};
	uint8_t hop = 0;

	skb->priority = 0;
	if (skb->protocol == mirror_be16(ETH_P_IP)) {
		bpf_skb_load_bytes(skb,
			ETH_HLEN + __builtin_offsetof(union mirror_ip, v4.destination), &peer[3],
			4);
	} else if (skb->protocol == mirror_be16(ETH_P_IPV6)) {
		bpf_skb_load_bytes(skb,
			ETH_HLEN + __builtin_offsetof(union mirror_ip, v6.destination), peer, 16);
	} else {
		set_word(MIRROR_WORD_TESTED, skb->ifindex);
		return TC_ACT_STOLEN;
	}
	bpf_skb_load_bytes(skb, ETH_ALEN - 1, &hop, 1);
	return send(skb, skb->ifindex, hop, peer);
}

/* --- the programs --- */

/* TC_ACT_UNSPEC continues with the interface's other filters. */
SEC("classifier")
int aegislb_ingress(struct __sk_buff *skb)
{
	struct mirror_packet *p = is_for_host(skb) ? load(skb, false) : NULL;
	unsigned side = 0;
	struct mirror_slot *s = p ? find(skb, p, &side) : NULL;
	enum mirror_verdict verdict = s ? mirror_ingress(s, side, p) : MIRROR_PASS;

	if (verdict == MIRROR_PASS)
		return TC_ACT_UNSPEC;
	if (p->drop != MIRROR_DROP_NONE)
		count_drop(p->drop);
	if (verdict == MIRROR_DROP)
		return TC_ACT_SHOT;
	if (!leave_port(skb) || !store(skb, p)) {
		s->end[side].dropped = MIRROR_DROP_REWRITE;
		count_drop(MIRROR_DROP_REWRITE);
		return TC_ACT_SHOT;
	}
	if (verdict == MIRROR_REWRITTEN)
		side = !side;
	if (p->is_icmp && side == MIRROR_SERVER)
		set_word(MIRROR_WORD_TOO_BIG, bpf_ktime_get_ns());
	KEEP_IN_REGISTER(side);
	return send_to(skb, &s->end[side & 1]);
}

/* A SYN proxy ignores the listening socket's MSS. */
MIRROR_STATIC enum mirror_verdict adapt_syn(struct __sk_buff *skb, struct mirror_packet *p)
{
	uint32_t port = mirror_be16(p->tuple.local_port);
	const uint16_t *offers;

	if (!(p->l4.tcp.flags & MIRROR_SYN))
		return MIRROR_PASS;
	offers = (void *)word(MIRROR_WORD_OFFERS + port / 4);
	return mirror_adapt_syn(p, skb->priority, offers ? offers[port & 3] : 0);
}

/* Forwarded packets have an incoming interface. TC_ACT_STOLEN drops a packet without making the
 * socket believe in congestion. */
SEC("classifier")
int aegislb_egress(struct __sk_buff *skb)
{
	struct mirror_packet *p;
	struct mirror_slot *s;
	unsigned side = 0;
	enum mirror_verdict verdict;

	if (skb->tc_index == TAG_LOCAL) {
		skb->tc_index = TAG_HANDLED;
		return skb->ifindex == MIRROR_LOOPBACK ? TC_ACT_UNSPEC
						       : bpf_redirect(MIRROR_LOOPBACK, 0);
	}
	if (skb->ingress_ifindex != 0 || skb->tc_index == TAG_HANDLED)
		return TC_ACT_UNSPEC;
	if (skb->priority == MIRROR_SEND_PRIORITY)
		return send_for_daemon(skb);
	p = skb->vlan_present ? NULL : load(skb, true);
	if (!p)
		return TC_ACT_UNSPEC;
	s = find(skb, p, &side);
	verdict = s ? mirror_egress(s, side, p) : adapt_syn(skb, p);
	if (verdict == MIRROR_PASS)
		return TC_ACT_UNSPEC;
	if (verdict == MIRROR_DROP || !store(skb, p))
		return TC_ACT_STOLEN;
	if (s && verdict == MIRROR_RETURNED)
		return send_to(skb, &s->end[side]);
	skb->tc_index = TAG_HANDLED;
	return TC_ACT_UNSPEC;
}
