/* Does for a mirrored connection what the kernel does for sockets: it follows the routes, reports the
 * MTU and sends keepalive probes. It also detects a stall, in which the packet path keeps apart two
 * peers that are both alive. A peer that is merely unreachable is left to the keepalive timers. */
#include "data/stream/mirror.h"

#include "data/stream/streams.h"
#include "net/stream.h"
#include "runtime/mirror/mss.h"
#include "runtime/mirror/probe.h"
#include "runtime/mirror/routes.h"
#include "runtime/mirror/stalls.h"

/* With the minimum timeout of 200 ms, the third retransmission comes after 1.4 s and the sixth after
 * 12.6 s. */
enum {
	REPEATS_SUSPECT = 2,
	REPEATS_STALLED = 6,
	STRIKES_STALLED = 12, /* probes in a row that the receiver has answered, one per second */
	STRIKES_PER_DROP = 3,
	RETRANSMIT_MS = 925000, /* how long Linux repeats data by default */
	CATCH_UP_MS = 5000,
};

static struct mirror_table *table_of(const struct conn *c)
{
	return c->streams->loop->load->mirror;
}

static uint32_t epoch_of(const struct conn *c)
{
	return mirror_routes_epoch(table_of(c), loop_now(c->streams->loop));
}

void mirror_watch_begin(struct conn *c)
{
	c->mirror.epoch = epoch_of(c);
	for (unsigned side = 0; side < SIDES; side++) {
		struct mirror_end *e = &c->mirror.slot->end[side];

		c->mirror.watch[side] = (struct mirror_watch){.heard_ms = (uint32_t)conn_age_ms(c)};
		e->dropped = MIRROR_DROP_NONE;
		e->repeats = 0;
		mirror_routes_update(table_of(c), e);
	}
}

static const struct stream_keepalive *keepalive_of(const struct conn *c, unsigned side)
{
	const struct stream_keepalive *k = conn_config(c)->tcp_keepalive;

	if (side == SERVER) {
		bool has_backend = c->assigned.backend < conn_generation(c)->n_backends;

		k = has_backend && conn_backend(c) ? conn_backend(c)->tcp_keepalive : NULL;
	}
	return k ? k : &stream_keepalive_default;
}

/* Tests whether packets for the peer of `side` keep failing, though sockets would deliver them. */
static bool has_stalled(struct conn *c, unsigned side, bool is_heard, enum mirror_drop dropped)
{
	struct mirror_end *receiver = &c->mirror.slot->end[side];
	struct mirror_end *sender = &c->mirror.slot->end[!side];
	struct mirror_watch *w = &c->mirror.watch[side];

	if (receiver->hop == MIRROR_HOP_NONE) {
		if (dropped == MIRROR_DROP_NO_ROUTE &&
			mirror_routes_update(table_of(c), receiver) == MIRROR_PATH)
			w->strikes += STRIKES_PER_DROP;
		return w->strikes >= STRIKES_STALLED;
	}
	if (sender->repeats < REPEATS_SUSPECT || !is_heard || MIRROR_LOAD(receiver->window) == 0) {
		if (sender->repeats > REPEATS_SUSPECT)
			sender->repeats = REPEATS_SUSPECT;
		w->strikes = 0;
		return false;
	}
	w->strikes += w->strikes < STRIKES_STALLED;
	return w->strikes == STRIKES_STALLED && sender->repeats >= REPEATS_STALLED;
}

static void report_stall(struct conn *c, unsigned side, enum mirror_drop dropped)
{
	static const char *const causes[MIRROR_DROPS] = {
		[MIRROR_DROP_NO_ROUTE] = "its route no longer uses an Ethernet interface",
		[MIRROR_DROP_TOO_BIG] = "its route has a smaller MTU, and the sender ignores ICMP",
		[MIRROR_DROP_FRAGMENT] = "its packets arrive as fragments",
		[MIRROR_DROP_REWRITE] = "the kernel refuses to rewrite the packets for it",
	};
	const char *cause = dropped < MIRROR_DROPS ? causes[dropped] : NULL;
	struct addr peer = mirror_peer_addr(
		&c->mirror.slot->end[dropped == MIRROR_DROP_FRAGMENT ? !side : side].tuple);

	if (!cause)
		cause = "it answers probes but receives no data; check the MTU on the way to it";
	if (side == SERVER)
		mirror_mss_forget(table_of(c), &peer);
	mirror_stalls_add(table_of(c), &peer, cause, loop_now(c->streams->loop));
}

/* Sets *probes if the peer is due for a keepalive probe. Returns false if it has missed too
 * many. */
static bool keep_alive(struct conn *c, unsigned side, bool is_heard, bool *probes)
{
	const struct mirror_end *e = &c->mirror.slot->end[side],
				*other = &c->mirror.slot->end[!side];
	const struct stream_keepalive *k = keepalive_of(c, side);
	struct mirror_watch *w = &c->mirror.watch[side];
	uint32_t age = (uint32_t)conn_age_ms(c), silent_ms;

	if (is_heard) {
		w->heard_ms = age;
		w->probes = 0;
	}
	silent_ms = age - w->heard_ms;
	/* After a takeover, the slot accepts a peer's acknowledgment only once the other peer has
	 * answered too. A peer also ignores a probe that comes too soon after its last answer. The
	 * probe is therefore repeated until the slot has caught up. */
	if (!is_heard && silent_ms < CATCH_UP_MS && MIRROR_LOAD(e->peer_ack) != mirror_last_ack(e))
		*probes = true;
	/* As on a socket, keepalive does not apply while data is being retransmitted. */
	if (other->repeats > 0 && mirror_forwarded_end(other) != mirror_last_ack(e) &&
		silent_ms < RETRANSMIT_MS)
		return true;
	if (k->idle_ms == 0 || silent_ms < k->idle_ms + w->probes * k->interval_ms)
		return true;
	*probes = true;
	return w->probes++ < k->count;
}

static enum end_reason watch_side(struct conn *c, unsigned side, bool *probes)
{
	struct mirror_slot *s = c->mirror.slot;
	bool is_heard = s->end[side].is_heard &&
			__atomic_exchange_n(&s->end[side].is_heard, 0, __ATOMIC_RELAXED);
	enum mirror_drop dropped = s->end[!side].dropped;

	/* A receiver that does not answer is probed again only after the next retransmission. */
	*probes = *probes || s->end[!side].repeats >= REPEATS_SUSPECT + !is_heard;
	if (dropped != MIRROR_DROP_NONE)
		s->end[!side].dropped = MIRROR_DROP_NONE;
	if (dropped == MIRROR_DROP_TOO_BIG &&
		mirror_routes_update(table_of(c), &s->end[side]) == MIRROR_NO_OBSTACLE)
		mirror_send_too_big(table_of(c), s, !side);
	if (has_stalled(c, side, is_heard, dropped)) {
		report_stall(c, side, dropped);
		return END_MIRROR_STALLED;
	}
	if (!keep_alive(c, side, is_heard, probes))
		return side == CLIENT ? END_CLIENT_RESET : END_SERVER_RESET;
	return END_NONE;
}

enum end_reason mirror_watch(struct conn *c, bool *ret_probed)
{
	struct mirror_end *end = c->mirror.slot->end;
	uint32_t epoch = epoch_of(c);
	bool is_suspect = end[CLIENT].is_suspect || end[SERVER].is_suspect;

	/* A RST or SYN may be forged. A peer that has really closed answers a probe with an exact
	 * RST. */
	if (is_suspect)
		end[CLIENT].is_suspect = end[SERVER].is_suspect = 0;
	for (unsigned side = 0; side < SIDES; side++)
		if (epoch != c->mirror.epoch || end[side].hop == MIRROR_HOP_UNKNOWN)
			mirror_routes_update(table_of(c), &end[side]);
	c->mirror.epoch = epoch;
	for (unsigned side = 0; side < SIDES; side++) {
		bool probes = is_suspect;
		enum end_reason reason = watch_side(c, side, &probes);

		if (reason != END_NONE)
			return reason;
		if (probes)
			mirror_probe_side(table_of(c), c->mirror.slot, side);
		*ret_probed = *ret_probed || probes;
	}
	return END_NONE;
}
