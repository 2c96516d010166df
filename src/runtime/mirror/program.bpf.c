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

/* The monotonic time, in nanoseconds, until which the programs are active. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__uint(key_size, sizeof(uint32_t));
	__uint(value_size, sizeof(uint64_t));
} mirror_lease SEC(".maps");

/* Linux 5.15 does not allow all variable offsets on the stack. */
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__uint(key_size, sizeof(uint32_t));
	__uint(value_size, sizeof(struct mirror_packet));
} mirror_scratch SEC(".maps");

MIRROR_STATIC struct mirror_packet *load(struct __sk_buff *skb, bool is_outgoing)
{
	struct mirror_packet *p = bpf_map_lookup_elem(&mirror_scratch, &(uint32_t){0});
	uint64_t n = skb->len - ETH_HLEN;

	if (!p || skb->vlan_present ||
		(skb->protocol != mirror_be16(ETH_P_IP) &&
			skb->protocol != mirror_be16(ETH_P_IPV6)))
		return NULL;
	if (n > sizeof(p->raw))
		n = sizeof(p->raw);
	KEEP_IN_REGISTER(n);
	if (n < MIRROR_IP6_BYTES || bpf_skb_load_bytes(skb, ETH_HLEN, p->raw, n) < 0)
		return NULL;
	p->length = n;
	p->ifindex = skb->ifindex;
	return mirror_parse(p, is_outgoing) ? p : NULL;
}

MIRROR_STATIC struct mirror_slot *find(const struct mirror_packet *p, unsigned *ret_side)
{
	const uint32_t *entry = bpf_map_lookup_elem(&mirror_tuples, &p->tuple);
	const uint64_t *until;

	if (!entry)
		return NULL;
	until = bpf_map_lookup_elem(&mirror_lease, &(uint32_t){0});
	if (!until || bpf_ktime_get_ns() > *until)
		return NULL;
	*ret_side = *entry & 1;
	return bpf_map_lookup_elem(&mirror_slots, &(uint32_t){*entry >> 1});
}

/* Writes the headers back. Returns false on failure. */
MIRROR_STATIC bool store(struct __sk_buff *skb, const struct mirror_packet *p)
{
	bool is_v4 = p->ip_bytes == MIRROR_IP4_BYTES;
	uint16_t protocol = mirror_be16(is_v4 ? ETH_P_IP : ETH_P_IPV6);
	uint32_t l4 = ETH_HLEN + p->ip_bytes,
		 check = l4 + __builtin_offsetof(union mirror_l4, tcp.check);
	uint64_t n = p->l4_bytes;

	KEEP_IN_REGISTER(n);
	if (n < sizeof(p->l4.tcp) || n > sizeof(p->l4))
		return false;
	if (skb->protocol != protocol && bpf_skb_change_proto(skb, protocol, 0) < 0)
		return false;
	if (p->is_icmp && bpf_skb_change_tail(skb, l4 + p->l4_bytes, 0) < 0)
		return false;
	if (bpf_skb_store_bytes(
		    skb, ETH_HLEN, &p->ip, is_v4 ? MIRROR_IP4_BYTES : MIRROR_IP6_BYTES, 0) < 0 ||
		bpf_skb_store_bytes(skb, l4, &p->l4, n, 0) < 0)
		return false;
	return p->is_icmp ||
	       (bpf_l4_csum_replace(skb, check, 0, p->pseudo_change, BPF_F_PSEUDO_HDR) == 0 &&
		       bpf_l4_csum_replace(skb, check, 0, p->header_change, 0) == 0);
}

/* TC_ACT_UNSPEC continues with the interface's other filters. */
SEC("classifier")
int aegislb_ingress(struct __sk_buff *skb)
{
	struct mirror_packet *p = skb->pkt_type == PACKET_HOST ? load(skb, false) : NULL;
	unsigned side = 0;
	struct mirror_slot *s = p ? find(p, &side) : NULL;
	enum mirror_verdict verdict = s ? mirror_ingress(s, side, p) : MIRROR_PASS;

	if (verdict == MIRROR_PASS)
		return TC_ACT_UNSPEC;
	if (verdict == MIRROR_DROP || !store(skb, p))
		return TC_ACT_SHOT;
	return bpf_redirect_neigh(p->ifindex, NULL, 0, 0);
}

/* Forwarded packets have an incoming interface. TC_ACT_STOLEN drops a packet without making the
 * socket believe in congestion. */
SEC("classifier")
int aegislb_egress(struct __sk_buff *skb)
{
	struct mirror_packet *p = skb->ingress_ifindex == 0 ? load(skb, true) : NULL;
	unsigned side = 0;
	struct mirror_slot *s = p ? find(p, &side) : NULL;
	enum mirror_verdict verdict;

	if (!p)
		return TC_ACT_UNSPEC;
	verdict = s ? mirror_egress(s, side, p) : mirror_strip_syn(p, skb->priority);
	if (verdict == MIRROR_DROP || (verdict == MIRROR_REWRITTEN && !store(skb, p)))
		return TC_ACT_STOLEN;
	return TC_ACT_UNSPEC;
}
