#include "vipaddr/packet.h"

#include "base/wire.h"

enum {
	ETHERNET = 1,
	IPV4 = 0x0800,
	SOLICITATION = 135,
	ADVERTISEMENT = 136,
	FLAG_SOLICITED = 0x40,
	FLAG_OVERRIDE = 0x20,
	SOURCE_LINK_ADDRESS = 1,
	TARGET_LINK_ADDRESS = 2,
	OPTION_UNIT = 8,
	ECHO_REQUEST = 8,
	ECHO6_REQUEST = 128,
};

static const uint8_t broadcast_mac[VIPADDR_MAC_BYTES] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
static const uint8_t zero_mac[VIPADDR_MAC_BYTES];

static struct span v4_of(const struct vipaddr_ip *ip)
{
	return span_of(ip->bytes + 12, 4);
}

static struct vipaddr_ip mapped(struct span v4)
{
	struct vipaddr_ip ip = {{[10] = 0xff, [11] = 0xff}};

	memcpy(ip.bytes + 12, v4.p, 4);
	return ip;
}

static size_t put_arp(uint8_t ret[PACKET_ARP_BYTES], uint16_t operation,
	const struct packet_claim *sender, const uint8_t *target_mac,
	const struct vipaddr_ip *target)
{
	struct wire_writer w = wire_write(ret, PACKET_ARP_BYTES);

	wire_put_u16(&w, ETHERNET);
	wire_put_u16(&w, IPV4);
	wire_put_u8(&w, VIPADDR_MAC_BYTES);
	wire_put_u8(&w, 4);
	wire_put_u16(&w, operation);
	wire_put_bytes(&w, span_of(sender->mac, VIPADDR_MAC_BYTES));
	wire_put_bytes(&w, v4_of(&sender->ip));
	wire_put_bytes(&w, span_of(target_mac, VIPADDR_MAC_BYTES));
	wire_put_bytes(&w, v4_of(target));
	return wire_written(&w);
}

static struct packet_claim claim(const struct vipaddr_ip *ip, const uint8_t *mac)
{
	struct packet_claim c = {.ip = *ip};

	memcpy(c.mac, mac, sizeof(c.mac));
	return c;
}

size_t packet_arp_announcement(uint8_t ret[PACKET_ARP_BYTES], uint16_t operation,
	const struct vipaddr_ip *ip, const uint8_t mac[VIPADDR_MAC_BYTES])
{
	struct packet_claim sender = claim(ip, mac);

	return put_arp(ret, operation, &sender,
		operation == PACKET_ARP_REPLY ? broadcast_mac : zero_mac, ip);
}

size_t packet_arp_request(uint8_t ret[PACKET_ARP_BYTES], const struct vipaddr_ip *ip,
	const struct vipaddr_ip *source, const uint8_t mac[VIPADDR_MAC_BYTES])
{
	struct packet_claim sender = claim(source, mac);

	return put_arp(ret, PACKET_ARP_REQUEST, &sender, zero_mac, ip);
}

static size_t put_nd(
	uint8_t ret[PACKET_ND_BYTES], uint8_t type, const struct packet_claim *c, uint8_t option)
{
	struct wire_writer w = wire_write(ret, PACKET_ND_BYTES);

	wire_put_u8(&w, type);
	wire_put_u8(&w, 0);
	wire_put_u16(&w, 0); /* checksum, filled in by the kernel */
	wire_put_u8(&w, type == ADVERTISEMENT ? FLAG_OVERRIDE : 0);
	wire_put_u8(&w, 0);
	wire_put_u16(&w, 0);
	wire_put_bytes(&w, span_of(c->ip.bytes, sizeof(c->ip.bytes)));
	wire_put_u8(&w, option);
	wire_put_u8(&w, 1);
	wire_put_bytes(&w, span_of(c->mac, sizeof(c->mac)));
	return wire_written(&w);
}

size_t packet_nd_announcement(uint8_t ret[PACKET_ND_BYTES], const struct vipaddr_ip *ip,
	const uint8_t mac[VIPADDR_MAC_BYTES])
{
	struct packet_claim c = claim(ip, mac);

	return put_nd(ret, ADVERTISEMENT, &c, TARGET_LINK_ADDRESS);
}

size_t packet_nd_solicitation(uint8_t ret[PACKET_ND_BYTES], const struct vipaddr_ip *ip,
	const uint8_t mac[VIPADDR_MAC_BYTES])
{
	struct packet_claim c = claim(ip, mac);

	return put_nd(ret, SOLICITATION, &c, SOURCE_LINK_ADDRESS);
}

size_t packet_echo_request(uint8_t ret[PACKET_ECHO_BYTES], bool v4, uint16_t id, uint16_t sequence)
{
	struct wire_writer w = wire_write(ret, PACKET_ECHO_BYTES);
	uint32_t sum = (ECHO_REQUEST << 8) + (uint32_t)id + sequence;

	wire_put_u8(&w, v4 ? ECHO_REQUEST : ECHO6_REQUEST);
	wire_put_u8(&w, 0);
	wire_put_u16(&w, v4 ? (uint16_t)(0xffff - sum % 0xffff) : 0);
	wire_put_u16(&w, id);
	wire_put_u16(&w, sequence);
	return wire_written(&w);
}

/* Reads a MAC address. Rejects multicast and all-zero addresses. */
static bool read_mac(struct span mac, uint8_t ret[VIPADDR_MAC_BYTES])
{
	if (mac.n != VIPADDR_MAC_BYTES || mac.p[0] & 1 ||
		memcmp(mac.p, zero_mac, VIPADDR_MAC_BYTES) == 0)
		return false;
	memcpy(ret, mac.p, VIPADDR_MAC_BYTES);
	return true;
}

static bool is_host_v4(struct span ip)
{
	return ip.n == 4 && ip.p[0] != 0 && ip.p[0] != 127 && ip.p[0] < 224;
}

struct arp {
	uint16_t operation;
	uint8_t mac[VIPADDR_MAC_BYTES];
	struct span sender, target;
};

/* Trailing bytes are allowed, because Ethernet pads short frames. */
static bool read_arp(struct span bytes, struct arp *ret)
{
	struct wire_reader r = wire_read(bytes);
	bool ethernet = wire_u16(&r) == ETHERNET;
	bool ipv4 = wire_u16(&r) == IPV4;
	bool lengths = wire_u8(&r) == VIPADDR_MAC_BYTES && wire_u8(&r) == 4;
	struct span sender_mac;

	ret->operation = wire_u16(&r);
	sender_mac = wire_bytes(&r, VIPADDR_MAC_BYTES);
	ret->sender = wire_bytes(&r, 4);
	wire_bytes(&r, VIPADDR_MAC_BYTES);
	ret->target = wire_bytes(&r, 4);
	return !r.failed && ethernet && ipv4 && lengths && read_mac(sender_mac, ret->mac);
}

bool packet_read_arp(struct span bytes, struct packet_claim *ret)
{
	struct vipaddr_ip ip;
	struct arp a;

	if (!read_arp(bytes, &a) || !is_host_v4(a.sender))
		return false;
	if (a.operation != PACKET_ARP_REPLY &&
		(a.operation != PACKET_ARP_REQUEST || !span_eq(a.sender, a.target)))
		/* an ordinary request does not prove that its sender owns the address */
		return false;
	ip = mapped(a.sender);
	*ret = claim(&ip, a.mac);
	ret->answer = !span_eq(a.sender, a.target);
	return true;
}

bool packet_read_arp_probe(struct span bytes, struct packet_claim *ret)
{
	struct vipaddr_ip ip;
	struct arp a;

	if (!read_arp(bytes, &a) || a.operation != PACKET_ARP_REQUEST ||
		!span_eq(a.sender, span_of("\0\0\0\0", 4)) || !is_host_v4(a.target))
		return false;
	ip = mapped(a.target);
	*ret = claim(&ip, a.mac);
	return true;
}

/* Finds a link-layer address option. Fails if any option is malformed. */
static bool read_options(struct wire_reader *r, uint8_t option, uint8_t ret_mac[VIPADDR_MAC_BYTES])
{
	bool found = false;

	while (wire_left(r) > 0 && !r->failed) {
		uint8_t type = wire_u8(r), units = wire_u8(r);
		struct span rest;

		if (units == 0)
			return false;
		rest = wire_bytes(r, (size_t)units * OPTION_UNIT - 2);
		if (type == option && units == 1)
			found = read_mac(rest, ret_mac);
	}
	return found && !r->failed;
}

static bool read_nd(struct span bytes, uint8_t expected, uint8_t option, struct packet_claim *ret)
{
	struct wire_reader r = wire_read(bytes);
	uint8_t type = wire_u8(&r), code = wire_u8(&r), flags;
	struct span target;
	struct packet_claim c;

	wire_u16(&r); /* the kernel has checked the checksum */
	flags = wire_u8(&r);
	wire_bytes(&r, 3);
	target = wire_bytes(&r, 16);
	if (r.failed || type != expected || code != 0 || target.p[0] == 0xff)
		return false;
	memcpy(c.ip.bytes, target.p, 16);
	if (vipaddr_ip_is_v4(&c.ip) || !read_options(&r, option, c.mac))
		return false;
	c.answer = flags & FLAG_SOLICITED;
	*ret = c;
	return true;
}

bool packet_read_nd(struct span bytes, struct packet_claim *ret)
{
	return read_nd(bytes, ADVERTISEMENT, TARGET_LINK_ADDRESS, ret);
}

bool packet_read_nd_probe(struct span bytes, struct packet_claim *ret)
{
	return read_nd(bytes, SOLICITATION, SOURCE_LINK_ADDRESS, ret);
}
