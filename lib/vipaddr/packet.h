/*
 * Encodes and decodes ARP packets (RFC 826, RFC 5227) and IPv6 neighbour solicitations and
 * advertisements (RFC 4861 4.3, 4.4), without their Ethernet or IPv6 header, and echo
 * requests. The kernel handles the ICMPv6 checksums. Every writer returns the packet's length.
 */
#ifndef VIPADDR_PACKET_H
#define VIPADDR_PACKET_H

#include "base/span.h"
#include "vipaddr/vipaddr.h"

enum {
	PACKET_ARP_BYTES = 28,
	PACKET_ND_BYTES = 32, /* including one link-layer address option */
	PACKET_ARP_REQUEST = 1,
	PACKET_ARP_REPLY = 2,
	PACKET_ECHO_BYTES = 8,
	PACKET_ECHO_REPLY = 0,
	PACKET_ECHO6_REPLY = 129,
};

/* Writes a gratuitous ARP packet, as a request or as a reply. */
size_t packet_arp_announcement(uint8_t ret[PACKET_ARP_BYTES], uint16_t operation,
	const struct vipaddr_ip *ip, const uint8_t mac[VIPADDR_MAC_BYTES]);

/* Writes an ARP request for `ip`. A source of 0.0.0.0 makes it a probe. */
size_t packet_arp_request(uint8_t ret[PACKET_ARP_BYTES], const struct vipaddr_ip *ip,
	const struct vipaddr_ip *source, const uint8_t mac[VIPADDR_MAC_BYTES]);

size_t packet_nd_announcement(uint8_t ret[PACKET_ND_BYTES], const struct vipaddr_ip *ip,
	const uint8_t mac[VIPADDR_MAC_BYTES]);
size_t packet_nd_solicitation(uint8_t ret[PACKET_ND_BYTES], const struct vipaddr_ip *ip,
	const uint8_t mac[VIPADDR_MAC_BYTES]);

/* Writes an ICMP or ICMPv6 echo request without data. */
size_t packet_echo_request(uint8_t ret[PACKET_ECHO_BYTES], bool v4, uint16_t id, uint16_t sequence);

/* A host's statement that it has an IP address. */
struct packet_claim {
	struct vipaddr_ip ip;
	uint8_t mac[VIPADDR_MAC_BYTES];
	bool answer; /* a solicited reply, not a gratuitous announcement */
};

/* Parse a packet. Return false for another type, a bad length or a multicast sender address. */
bool packet_read_arp(struct span bytes, struct packet_claim *ret);
bool packet_read_nd(struct span bytes, struct packet_claim *ret);

/* Likewise for an ARP probe and a neighbour solicitation. `ip` is the address that `mac` asks for. */
bool packet_read_arp_probe(struct span bytes, struct packet_claim *ret);
bool packet_read_nd_probe(struct span bytes, struct packet_claim *ret);

#endif
