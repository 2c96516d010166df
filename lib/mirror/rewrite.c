#include "mirror/rewrite.h"

enum { ECN_BITS = 3, ECN_CONGESTED = 3, NOPS = 0x01010101, MTU_MIN = 1200 };

/* Tests whether a sequence number is not older than `last`. No window exceeds 1 GiB, so the other
 * 3 GiB count as ahead. A standby's copy may be that stale. */
MIRROR_STATIC bool is_current(uint32_t number, uint32_t last)
{
	return number - last < 0xc0000000;
}

MIRROR_STATIC uint32_t last_ack(const struct mirror_end *e)
{
	return e->ack_base + (uint32_t)e->acked;
}

MIRROR_STATIC uint32_t tsval_of(const struct mirror_packet *p, uint32_t otherwise)
{
	return p->timestamps ? mirror_option_get(p, p->timestamps + 2u) : otherwise;
}

MIRROR_STATIC uint16_t scale_window(
	uint32_t window, const struct mirror_end *from, const struct mirror_end *to)
{
	uint32_t scaled = window << (from->peer_scale & 15) >> (to->local_scale & 15);

	return mirror_be16(scaled > 0xffff ? 0xffff : scaled);
}

/* --- incoming packets --- */

/* Records the state that a packet shows. The peers do their own validation, so a forged packet is
 * forwarded like any other. It must only not end the slot or inflate its counters. */
MIRROR_STATIC void track(
	struct mirror_end *from, struct mirror_end *to, const struct mirror_packet *p)
{
	uint32_t seq = mirror_be32(p->l4.tcp.seq), ack = mirror_be32(p->l4.tcp.ack);
	uint32_t flags = p->l4.tcp.flags, end = seq + p->payload + (flags & MIRROR_FIN);
	uint64_t acked = from->acked;
	uint32_t last = from->ack_base + (uint32_t)acked;

	if (flags & MIRROR_RST) { /* RFC 5961 3.2: only the exact number resets a connection */
		if (!from->sent_rst)
			from->sent_rst = to->sent_rst ? 2 : 1;
		if (seq + from->seq_delta == last_ack(to))
			from->has_reset = 1;
		else
			from->is_suspect = 1;
		return;
	}
	if (is_current(end, from->seq_end))
		from->seq_end = end;
	if (flags & MIRROR_FIN && !from->has_closed) {
		from->fin_end = end;
		from->sent_fin = 1;
	}
	if (!(flags & MIRROR_ACK) || !is_current(ack, last))
		return;
	if (ack - last > to->seq_end + to->seq_delta - last)
		return; /* the other peer has not sent that much */
	from->acked = acked + (ack - last);
	from->window = mirror_be16(p->l4.tcp.window);
	from->tsval = tsval_of(p, from->tsval);
	from->is_heard = 1;
	from->sent_rst = 0;
	if (to->sent_fin && !to->has_closed && ack == to->fin_end + to->seq_delta)
		to->has_closed = from->has_closed ? 2 : 1;
}

MIRROR_STATIC void add_to_option(struct mirror_packet *p, uint32_t offset, uint32_t delta)
{
	mirror_option_set(p, offset, mirror_option_get(p, offset) + delta);
}

/* The two connections need not agree on ECN, so its signals are removed. */
MIRROR_STATIC void forward(
	const struct mirror_end *from, const struct mirror_end *to, struct mirror_packet *p)
{
	uint32_t addresses = mirror_sum_addresses(p), header = mirror_sum_l4(p);

	p->l4.tcp.seq = mirror_be32(mirror_be32(p->l4.tcp.seq) + from->seq_delta);
	p->l4.tcp.ack = mirror_be32(mirror_be32(p->l4.tcp.ack) - to->seq_delta);
	p->l4.tcp.window = scale_window(mirror_be16(p->l4.tcp.window), from, to);
	p->l4.tcp.offset &= 0xf0;
	p->l4.tcp.flags &= (uint8_t)~MIRROR_ECN_FLAGS;
	p->tos &= (uint8_t)~ECN_BITS;
	if (p->timestamps) {
		add_to_option(p, p->timestamps + 2u, from->ts_delta);
		add_to_option(p, p->timestamps + 6u, -to->ts_delta);
	}
	for (uint32_t at = 2; p->sack && at < 34 && at + 4 <= p->l4.bytes[(p->sack & 63) + 1];
		at += 4)
		add_to_option(p, p->sack + at, -to->seq_delta);
	mirror_address(p, &to->tuple);
	p->pseudo_change = mirror_sum_change(addresses, mirror_sum_addresses(p));
	p->header_change = mirror_sum_change(header, mirror_sum_l4(p));
}

/* Tells the sender of a forwarded packet that it was too big. The sender validates the number. A
 * server applies the MTU to all clients of the VIP, so it has a minimum. */
MIRROR_STATIC void forward_too_big(const struct mirror_end *to, struct mirror_packet *p)
{
	uint32_t mtu = mirror_be32(p->l4.icmp.mtu) & 0xffff;

	if (mtu < MTU_MIN)
		mtu = MTU_MIN;
	mirror_build_too_big(p, &to->tuple, p->quoted_seq - to->seq_delta,
		(mtu - p->ip_bytes + mirror_ip_bytes(&to->tuple)) & 0xffff);
}

/* A SYN is never forwarded, because it could open a connection that bypasses routing and bans. */
MIRROR_STATIC enum mirror_verdict on_syn(struct mirror_slot *s, unsigned side, uint32_t state)
{
	if (side == MIRROR_CLIENT && (state != MIRROR_JOINED || mirror_is_over(s))) {
		s->end[MIRROR_CLIENT].is_reused = 1;
		return MIRROR_PASS;
	}
	s->end[side].is_suspect = 1;
	return MIRROR_DROP;
}

MIRROR_STATIC void watch_peer(struct mirror_end *e, const struct mirror_packet *p)
{
	if ((p->l4.tcp.flags & (MIRROR_SYN | MIRROR_RST | MIRROR_ACK)) != MIRROR_ACK)
		return;
	e->tsval = tsval_of(p, e->tsval);
	e->window = mirror_be16(p->l4.tcp.window);
	e->peer_ack = mirror_be32(p->l4.tcp.ack);
	e->is_heard = 1;
}

MIRROR_API enum mirror_verdict mirror_ingress(
	struct mirror_slot *s, unsigned side, struct mirror_packet *p)
{
	struct mirror_end *from = &s->end[side], *to = &s->end[!side];
	uint32_t state = *(volatile uint32_t *)&s->state;

	if (state == MIRROR_FREE || from->is_reused || (p->is_icmp && state != MIRROR_JOINED))
		return MIRROR_PASS;
	if (to->ifindex != 0)
		p->ifindex = to->ifindex;
	if (p->is_icmp) {
		forward_too_big(to, p);
		return MIRROR_REWRITTEN;
	}
	mirror_parse_options(p);
	if (state == MIRROR_SWITCHING) {
		watch_peer(from, p);
		return MIRROR_PASS;
	}
	if (p->l4.tcp.flags & MIRROR_SYN)
		return on_syn(s, side, state);
	/* A drop is the congestion signal that the sender understands without ECN. */
	if ((p->tos & ECN_BITS) == ECN_CONGESTED)
		return MIRROR_DROP;
	track(from, to, p);
	if (state == MIRROR_RESET || to->is_reused)
		return MIRROR_DROP;
	forward(from, to, p);
	return MIRROR_REWRITTEN;
}

/* --- outgoing packets --- */

/* Records the lowest sequence number, because a window probe's is one less than an ACK's. */
MIRROR_STATIC void watch_socket(struct mirror_end *e, const struct mirror_packet *p)
{
	uint32_t seq = mirror_be32(p->l4.tcp.seq);

	if (!e->own_seen || !is_current(seq, e->own_seq))
		e->own_seq = seq;
	e->own_ack = mirror_be32(p->l4.tcp.ack);
	e->own_tsval = tsval_of(p, 0);
	e->own_seen = 1;
}

MIRROR_STATIC enum mirror_verdict hold(struct mirror_end *e, struct mirror_packet *p)
{
	uint32_t how = *(volatile uint8_t *)&e->hold;
	bool is_empty = p->payload == 0 && !(p->l4.tcp.flags & (MIRROR_FIN | MIRROR_RST));

	if (is_empty)
		watch_socket(e, p);
	if (how == MIRROR_SEALED)
		return MIRROR_DROP;
	if (how == MIRROR_HELD)
		p->l4.tcp.window = 0;
	else if (how == MIRROR_REOPENING && is_empty)
		p->l4.tcp.seq = mirror_be32(mirror_be32(p->l4.tcp.seq) + 1);
	return MIRROR_REWRITTEN;
}

/* Makes a packet of this host look like the other peer's: the daemon's probe becomes a keepalive or
 * a reset, and the closing socket's RST becomes the update that opens the window again. */
MIRROR_STATIC void speak_for(const struct mirror_end *from, const struct mirror_end *to,
	bool is_reset, struct mirror_packet *p)
{
	uint32_t at = mirror_be16(p->l4.tcp.urgent);

	p->l4.tcp.seq = mirror_be32(at == MIRROR_AT_SENT
					    ? from->seq_end + from->seq_delta
					    : last_ack(to) - (!is_reset && at == MIRROR_AT_ACKED));
	p->l4.tcp.ack = mirror_be32(last_ack(from) - to->seq_delta);
	p->l4.tcp.flags = is_reset ? MIRROR_RST | MIRROR_ACK : MIRROR_ACK;
	p->l4.tcp.window = scale_window(from->window, from, to);
	p->l4.tcp.urgent = 0;
	if (p->timestamps) {
		mirror_option_set(p, p->timestamps + 2u, from->tsval + from->ts_delta);
		mirror_option_set(p, p->timestamps + 6u, to->tsval);
	}
}

MIRROR_API enum mirror_verdict mirror_egress(
	struct mirror_slot *s, unsigned side, struct mirror_packet *p)
{
	struct mirror_end *to = &s->end[side];
	uint32_t state = *(volatile uint32_t *)&s->state, header = mirror_sum_l4(p);

	if (state == MIRROR_FREE || to->is_reused)
		return MIRROR_PASS;
	if (p->l4.tcp.flags & MIRROR_SYN)
		return MIRROR_DROP;
	mirror_parse_options(p);
	to->ifindex = p->ifindex;
	if (state == MIRROR_SWITCHING) {
		if (hold(to, p) == MIRROR_DROP)
			return MIRROR_DROP;
	} else if (state == MIRROR_ENDED || p->payload > 0) {
		return MIRROR_DROP;
	} else {
		speak_for(&s->end[!side], to, state == MIRROR_RESET, p);
	}
	p->pseudo_change = 0;
	p->header_change = mirror_sum_change(header, mirror_sum_l4(p));
	return MIRROR_REWRITTEN;
}

MIRROR_API enum mirror_verdict mirror_strip_syn(struct mirror_packet *p, uint32_t priority)
{
	uint32_t header;

	if ((priority & 0xffff0000) != MIRROR_SYN_PRIORITY || !(p->l4.tcp.flags & MIRROR_SYN))
		return MIRROR_PASS;
	header = mirror_sum_l4(p);
	mirror_parse_options(p);
	if (priority & MIRROR_SYN_NO_TIMESTAMPS && p->timestamps) {
		mirror_option_set(p, p->timestamps, NOPS);
		mirror_option_set(p, p->timestamps + 4u, NOPS);
		mirror_option_set(p, p->timestamps + 6u, NOPS);
	}
	if (priority & MIRROR_SYN_NO_SACK && p->sack_permitted)
		p->l4.bytes[p->sack_permitted & 63] = p->l4.bytes[(p->sack_permitted & 63) + 1] = 1;
	p->pseudo_change = 0;
	p->header_change = mirror_sum_change(header, mirror_sum_l4(p));
	return MIRROR_REWRITTEN;
}

/* --- the switch --- */

MIRROR_API bool mirror_calibrate(struct mirror_slot *s, const uint64_t bytes[MIRROR_SIDES])
{
	for (unsigned side = 0; side < MIRROR_SIDES; side++) {
		struct mirror_end *e = &s->end[side], *other = &s->end[!side];
		uint32_t next = other->own_seq + 1; /* of the stream that this peer sends */

		if (!other->own_seen || !other->is_heard || other->peer_ack != next)
			return false;
		e->seq_end = e->own_ack;
		e->seq_delta = next - e->seq_end;
		e->ts_delta = other->own_tsval - e->tsval;
		other->acked = bytes[side];
		other->ack_base = next - (uint32_t)bytes[side];
	}
	return true;
}
