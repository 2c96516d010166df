#include "vipaddr/packet.h"

#include <criterion/criterion.h>

static const struct vipaddr_ip vip = {{[10] = 0xff, [11] = 0xff, 10, 10, 10, 100}};
static const struct vipaddr_ip own = {{[10] = 0xff, [11] = 0xff, 10, 10, 10, 10}};
static const struct vipaddr_ip vip6 = {{0x20, 0x01, 0x0d, 0xb8, [15] = 0x64}};
static const uint8_t mac[VIPADDR_MAC_BYTES] = {0x02, 0, 0, 0, 0, 0x2a};

static struct packet_claim claim;

TestSuite(packet);

/* What tcpdump calls "Request who-has 10.10.10.100 tell 10.10.10.100". */
Test(packet, gratuitous_request_follows_rfc_5227)
{
	static const uint8_t expected[PACKET_ARP_BYTES] = {0, 1, 8, 0, 6, 4, 0, 1, 0x02, 0, 0, 0, 0,
		0x2a, 10, 10, 10, 100, 0, 0, 0, 0, 0, 0, 10, 10, 10, 100};
	uint8_t packet[PACKET_ARP_BYTES];

	cr_assert_eq(
		packet_arp_announcement(packet, PACKET_ARP_REQUEST, &vip, mac), PACKET_ARP_BYTES);
	cr_assert_arr_eq(packet, expected, PACKET_ARP_BYTES);
}

Test(packet, gratuitous_reply_is_broadcast)
{
	static const uint8_t expected[PACKET_ARP_BYTES] = {0, 1, 8, 0, 6, 4, 0, 2, 0x02, 0, 0, 0, 0,
		0x2a, 10, 10, 10, 100, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 10, 10, 10, 100};
	uint8_t packet[PACKET_ARP_BYTES];

	packet_arp_announcement(packet, PACKET_ARP_REPLY, &vip, mac);
	cr_assert_arr_eq(packet, expected, PACKET_ARP_BYTES);
}

Test(packet, announcement_sets_the_override_flag)
{
	static const uint8_t expected[PACKET_ND_BYTES] = {136, 0, 0, 0, 0x20, 0, 0, 0, 0x20, 0x01,
		0x0d, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x64, 2, 1, 0x02, 0, 0, 0, 0, 0x2a};
	uint8_t packet[PACKET_ND_BYTES];

	cr_assert_eq(packet_nd_announcement(packet, &vip6, mac), PACKET_ND_BYTES);
	cr_assert_arr_eq(packet, expected, PACKET_ND_BYTES);
}

Test(packet, announcements_round_trip)
{
	uint8_t arp[PACKET_ARP_BYTES], nd[PACKET_ND_BYTES];

	packet_arp_announcement(arp, PACKET_ARP_REQUEST, &vip, mac);
	cr_assert(packet_read_arp(span_of(arp, sizeof(arp)), &claim));
	cr_assert(vipaddr_ip_eq(&claim.ip, &vip));
	cr_assert_arr_eq(claim.mac, mac, VIPADDR_MAC_BYTES);
	cr_assert_not(claim.answer);
	packet_arp_announcement(arp, PACKET_ARP_REPLY, &vip, mac);
	cr_assert(packet_read_arp(span_of(arp, sizeof(arp)), &claim));
	cr_assert_not(claim.answer);
	packet_nd_announcement(nd, &vip6, mac);
	cr_assert(packet_read_nd(span_of(nd, sizeof(nd)), &claim));
	cr_assert(vipaddr_ip_eq(&claim.ip, &vip6));
	cr_assert_not(claim.answer);
}

Test(packet, reply_differs_from_announcement)
{
	uint8_t arp[PACKET_ARP_BYTES], nd[PACKET_ND_BYTES];

	packet_arp_request(arp, &own, &vip, mac);
	arp[7] = PACKET_ARP_REPLY; /* a reply about the VIP, sent to our address */
	cr_assert(packet_read_arp(span_of(arp, sizeof(arp)), &claim));
	cr_assert(claim.answer);
	packet_nd_announcement(nd, &vip6, mac);
	nd[4] |= 0x40;
	cr_assert(packet_read_nd(span_of(nd, sizeof(nd)), &claim));
	cr_assert(claim.answer);
}

Test(packet, ordinary_request_is_no_claim)
{
	uint8_t arp[PACKET_ARP_BYTES], nd[PACKET_ND_BYTES];

	packet_arp_request(arp, &vip, &own, mac);
	cr_assert_not(packet_read_arp(span_of(arp, sizeof(arp)), &claim));
	packet_nd_solicitation(nd, &vip6, mac);
	cr_assert_not(packet_read_nd(span_of(nd, sizeof(nd)), &claim));
}

Test(packet, probes_round_trip)
{
	static const struct vipaddr_ip none = {{[10] = 0xff, [11] = 0xff}};
	uint8_t arp[PACKET_ARP_BYTES], nd[PACKET_ND_BYTES];

	packet_arp_request(arp, &vip, &none, mac);
	cr_assert_not(packet_read_arp_probe(span_of(arp, sizeof(arp) - 1), &claim));
	cr_assert(packet_read_arp_probe(span_of(arp, sizeof(arp)), &claim));
	cr_assert(vipaddr_ip_eq(&claim.ip, &vip));
	cr_assert_arr_eq(claim.mac, mac, VIPADDR_MAC_BYTES);
	packet_nd_solicitation(nd, &vip6, mac);
	cr_assert(packet_read_nd_probe(span_of(nd, sizeof(nd)), &claim));
	cr_assert(vipaddr_ip_eq(&claim.ip, &vip6));
	cr_assert_arr_eq(claim.mac, mac, VIPADDR_MAC_BYTES);
}

Test(packet, other_packets_are_no_probes)
{
	uint8_t arp[PACKET_ARP_BYTES], nd[PACKET_ND_BYTES];

	packet_arp_request(arp, &vip, &own, mac);
	cr_assert_not(packet_read_arp_probe(span_of(arp, sizeof(arp)), &claim));
	packet_arp_announcement(arp, PACKET_ARP_REQUEST, &vip, mac);
	cr_assert_not(packet_read_arp_probe(span_of(arp, sizeof(arp)), &claim));
	packet_nd_announcement(nd, &vip6, mac);
	cr_assert_not(packet_read_nd_probe(span_of(nd, sizeof(nd)), &claim));
}

Test(packet, truncated_packet_is_refused)
{
	uint8_t arp[PACKET_ARP_BYTES], nd[PACKET_ND_BYTES];

	packet_arp_announcement(arp, PACKET_ARP_REPLY, &vip, mac);
	packet_nd_announcement(nd, &vip6, mac);
	for (size_t n = 0; n < sizeof(arp); n++)
		cr_assert_not(packet_read_arp(span_of(arp, n), &claim));
	for (size_t n = 0; n < sizeof(nd); n++)
		cr_assert_not(packet_read_nd(span_of(nd, n), &claim));
}

Test(packet, multicast_or_zero_sender_is_refused)
{
	uint8_t arp[PACKET_ARP_BYTES], nd[PACKET_ND_BYTES];

	packet_arp_announcement(arp, PACKET_ARP_REPLY, &vip, mac);
	arp[8] |= 1; /* a multicast MAC address */
	cr_assert_not(packet_read_arp(span_of(arp, sizeof(arp)), &claim));
	packet_arp_announcement(arp, PACKET_ARP_REPLY, &vip, mac);
	arp[14] = arp[24] = 224;
	cr_assert_not(packet_read_arp(span_of(arp, sizeof(arp)), &claim));
	arp[14] = arp[24] = 0;
	cr_assert_not(packet_read_arp(span_of(arp, sizeof(arp)), &claim));
	packet_nd_announcement(nd, &vip6, mac);
	nd[8] = 0xff;
	cr_assert_not(packet_read_nd(span_of(nd, sizeof(nd)), &claim));
}

Test(packet, zero_length_option_does_not_loop)
{
	uint8_t nd[PACKET_ND_BYTES];

	packet_nd_announcement(nd, &vip6, mac);
	nd[25] = 0;
	cr_assert_not(packet_read_nd(span_of(nd, sizeof(nd)), &claim));
}

Test(packet, other_options_are_skipped)
{
	uint8_t nd[PACKET_ND_BYTES + 16];

	packet_nd_announcement(nd, &vip6, mac);
	memmove(nd + 40, nd + 24, 8);
	memset(nd + 24, 0, 16);
	nd[24] = 14; /* nonce */
	nd[25] = 2;
	cr_assert(packet_read_nd(span_of(nd, sizeof(nd)), &claim));
	cr_assert_arr_eq(claim.mac, mac, VIPADDR_MAC_BYTES);
}

Test(packet, echo_request_has_a_valid_checksum)
{
	uint8_t p[PACKET_ECHO_BYTES];

	for (uint32_t i = 0; i <= UINT16_MAX; i++) {
		uint32_t sum = 0;

		packet_echo_request(p, true, (uint16_t)(i * 7), (uint16_t)i);
		for (size_t k = 0; k < sizeof(p); k += 2)
			sum += (uint32_t)p[k] << 8 | p[k + 1];
		if (sum % 0xffff != 0)
			cr_assert_fail("sequence number %u", i);
	}
}
