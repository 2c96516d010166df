/* Moves a connection from its sockets to the packet path. The sockets have acknowledged bytes that
 * only this host has, so those must be delivered first. Until the slot is joined, the switch can be
 * abandoned at any point without losing a byte.
 *
 * The connection's timer calls step(), at the end of this file. start() enters a slot and probes
 * both peers, advance() stops the senders and waits for the sockets to drain, and join() replaces
 * the sockets. doc/internals/mirroring.md#the-switch describes what the eBPF programs do
 * meanwhile. */
#include "data/stream/mirror.h"

#include "data/stream/streams.h"
#include "data/stream/tunnel.h"
#include "mirror/rewrite.h"
#include "net/repair.h"
#include "net/stream.h"
#include "net/transport.h"
#include "runtime/mirror/mss.h"
#include "runtime/mirror/probe.h"
#include "runtime/mirror/routes.h"
#include "runtime/mirror/source.h"
#include "runtime/mirror/stalls.h"

#include <errno.h>
#include <sys/param.h>

_Static_assert((int)CLIENT == MIRROR_CLIENT && (int)SERVER == MIRROR_SERVER, "sides index slots");

enum {
	LOOK_MIN_MS = 1, /* the timer's next step */
	LOOK_MAX_MS = 1000,
	ROUND_TRIPS_MS = 500, /* a longer wait is not for data in flight */
	PATIENCE_MS = 2000,   /* for a probe's reply, and while both senders are held */
	REPROBE_MS = 600,     /* Linux answers one probe per 500 ms */
	RETRY_MS = 1000,      /* doubles with each failure */
	RETRY_DOUBLINGS = 6,
	FILTER_DOUBLINGS = 2, /* the control thread repairs the filters */
	MSS_MIN = 88,
	MSS_MAX = 32767,      /* of TCP_MAXSEG */
	WINDOW_UNITS_MIN = 4, /* a window that is rounded to fewer units loses too much */
};

static struct mirror_table *table_of(const struct conn *c)
{
	return c->streams->loop->load->mirror;
}

static void look_in(struct conn *c, uint64_t ms)
{
	c->mirror.due = mono_add_ms(loop_now(c->streams->loop), ms);
}

void mirror_uncount(struct conn *c)
{
	if (c->mirror.is_counted)
		atomic_fetch_sub(&c->streams->loop->load->mirroring[c->mirror.obstacle], 1);
	c->mirror.is_counted = false;
}

/* Adds before it subtracts, so that a reader never misses the connection. */
void mirror_set_obstacle(struct conn *c, enum mirror_obstacle obstacle)
{
	atomic_fetch_add(&c->streams->loop->load->mirroring[obstacle], 1);
	mirror_uncount(c);
	c->mirror.obstacle = (uint8_t)obstacle;
	c->mirror.is_counted = true;
}

/* --- connecting --- */

/* Chooses the address from which to connect. For a client of a VIP, that must be a VIP that moves
 * with it, or the server's packets would not follow a failover. Returns false if there is none. */
static bool choose_source(struct conn *c, struct endpoint *to, struct addr *source)
{
	struct loop *loop = c->streams->loop;
	const struct config_vip *vip = mirror_find_vip(loop->config, &c->hello->local);
	bool has_sources = source_has_family(&to->source, to->addr.family);

	*source = (struct addr){.family = to->addr.family};
	if (vip) {
		vip = mirror_source_vip(loop->config, vip, &to->addr);
		if (!vip || assignment_server(&c->assigned, loop)->refuses_vip ||
			(has_sources && !addr_ip_among(&vip->addr, to->source.all, to->source.n)))
			return false;
		*source = vip->addr;
	}
	/* A reused socket is still bound to its last source, so even "any address" must be set. */
	if (vip || !has_sources)
		to->source = (struct source_list){source, 1};
	return true;
}

static enum mirror_obstacle prepare(struct conn *c, struct endpoint *to, struct addr *source)
{
	struct hello *h = c->hello;
	struct repair_info client;
	uint32_t removed;

	if (!table_of(c))
		return MIRROR_UNAVAILABLE;
	if (to->tls)
		return MIRROR_SERVER_TLS;
	if (!h->has_local)
		h->has_local = stream_local(conn_fd(c, CLIENT), &h->local) == 0;
	if (to->addr.family == AF_UNIX || to->addr.scope != 0 || addr_is_loopback(&to->addr) ||
		!h->has_local || h->local.scope != 0 || addr_is_loopback(&h->local) ||
		!repair_read(conn_fd(c, CLIENT), &client))
		return MIRROR_PATH;
	if (!choose_source(c, to, source))
		return MIRROR_NO_VIP;
	/* After the switch, segments and their options pass unchanged. The SYN to the server must
	 * therefore have no option that the client lacks, and at most the client's MSS. The
	 * socket's priority asks the egress program to change the SYN. Setting the client's MSS on
	 * the socket would hide whether the server accepts the larger segments that the client may
	 * send. */
	removed = (client.has_timestamps ? 0 : MIRROR_SYN_NO_TIMESTAMPS) |
		  (client.has_sack ? 0 : MIRROR_SYN_NO_SACK);
	to->mss = client.offered_mss;
	if (client.mss < to->mss)
		to->syn_priority =
			MIRROR_SYN_MSS_PRIORITY | MAX(client.mss, MSS_MIN) << 8 | removed;
	else if (removed)
		to->syn_priority = MIRROR_SYN_PRIORITY | removed;
	return MIRROR_PENDING;
}

void mirror_prepare(struct conn *c, struct endpoint *to, struct addr *source)
{
	mirror_uncount(c);
	c->mirror.due.us = 0;
	c->mirror.is_bounded = false;
	c->mirror.obstacle = conn_config(c)->mirror ? prepare(c, to, source) : MIRROR_NO_OBSTACLE;
}

uint32_t mirror_announced_round_trip(const struct conn *c)
{
	struct transport t;

	if (c->mirror.obstacle != MIRROR_PENDING || !transport_read(conn_fd(c, CLIENT), &t))
		return 0;
	return t.round_trip_us >= CONGESTION_DISTANT_US ? t.round_trip_us : 0;
}

void mirror_schedule(struct conn *c)
{
	mirror_set_obstacle(c, (enum mirror_obstacle)c->mirror.obstacle);
	c->mirror.is_bounded = c->mirror.obstacle == MIRROR_PENDING;
	if (c->mirror.obstacle == MIRROR_PENDING)
		c->mirror.due = mono_add_ms(
			c->started, table_of(c)->hurry > 0 ? 0 : conn_config(c)->mirror_after_ms);
}

/* --- giving up --- */

static void set_hold(struct conn *c, unsigned side, enum mirror_hold hold)
{
	__atomic_store_n(&c->mirror.slot->end[side].hold, hold, __ATOMIC_SEQ_CST);
}

void mirror_cancel(struct conn *c)
{
	for (unsigned side = 0; side < SIDES; side++) {
		if (c->mirror.slot->end[side].hold == MIRROR_OPEN)
			continue;
		/* The sender has seen a zero window, and would wait for its own probe timer. */
		set_hold(c, side, MIRROR_REOPENING);
		repair_probe(conn_fd(c, side));
	}
	mirror_table_remove(table_of(c), c->mirror.slot);
	c->mirror.slot = NULL;
}

/* Leaves the connection on its sockets, and schedules another attempt if that can succeed. */
static void give_up(struct conn *c, enum mirror_obstacle obstacle)
{
	if (c->mirror.slot)
		mirror_cancel(c);
	mirror_set_obstacle(c, obstacle);
	look_in(c, RETRY_MS << MIN(c->mirror.tries,
			   obstacle == MIRROR_FILTER ? FILTER_DOUBLINGS : RETRY_DOUBLINGS));
	c->mirror.tries = c->mirror.tries < UINT8_MAX ? c->mirror.tries + 1 : RETRY_DOUBLINGS;
	if (obstacle == MIRROR_HALF_CLOSED || obstacle == MIRROR_OPTIONS)
		c->mirror.due.us = 0;
	/* A busy connection keeps its buffer limits, so that the next attempt has less to drain. */
	if (obstacle != MIRROR_BUSY)
		mirror_unbound(c);
}

static bool is_closing(const struct conn *c)
{
	const struct side *a = &c->side[CLIENT], *b = &c->side[SERVER];

	return a->ended || a->failed || a->eof || a->discards || b->ended || b->failed || b->eof ||
	       b->discards;
}

void mirror_on_event(struct conn *c)
{
	/* Give up before the tunnel passes a FIN on. A socket that has sent its FIN sends no probe,
	 * so it could not tell a held sender that the window is open again. */
	if (is_closing(c))
		give_up(c, MIRROR_HALF_CLOSED);
	else if (c->mirror.slot &&
		 c->mirror.due.us > mono_add_ms(loop_now(c->streams->loop), LOOK_MIN_MS).us)
		look_in(c, LOOK_MIN_MS);
}

/* --- the switch --- */

/* Fills a slot from the two sockets, and tests whether the packet path can join them. */
static enum mirror_obstacle describe(struct conn *c, struct mirror_slot *ret)
{
	struct mono now = loop_now(c->streams->loop);
	struct repair_info info[SIDES];
	uint32_t mss[SIDES], window[SIDES], headers;
	struct addr peer[SIDES], local;

	for (unsigned side = 0; side < SIDES; side++) {
		int fd = conn_fd(c, side);

		if (!repair_read(fd, &info[side]) || !info[side].is_established ||
			stream_peer(fd, &peer[side]) < 0 || stream_local(fd, &local) < 0)
			return MIRROR_HALF_CLOSED;
		if (!repair_read_limits(fd, &mss[side], &window[side]))
			return MIRROR_UNAVAILABLE;
		if (mirror_stalls_has(table_of(c), &peer[side], now))
			return MIRROR_STALLED;
		ret->end[side] = (struct mirror_end){.tuple = mirror_tuple_of(&peer[side], &local),
			.peer_scale = info[side].peer_scale,
			.local_scale = info[side].local_scale};
	}
	ret->has_timestamps = info[CLIENT].has_timestamps;
	ret->mss = (uint16_t)info[CLIENT].offered_mss;
	/* The server and its route must accept the segments that the client may send. */
	headers = mirror_ip_bytes(&ret->end[SERVER].tuple) + sizeof(((union mirror_l4 *)0)->tcp);
	if (info[SERVER].has_timestamps != ret->has_timestamps ||
		info[SERVER].mtu < ret->mss + headers ||
		!mirror_mss_fits(
			table_of(c), &peer[SERVER], mss[SERVER], MIN(ret->mss, MSS_MAX), now))
		return MIRROR_OPTIONS;
	/* The packet path rounds each window down to the scale of the other side. */
	for (unsigned side = 0; side < SIDES; side++)
		if (info[side].peer_scale < info[!side].local_scale &&
			window[side] >> info[!side].local_scale < WINDOW_UNITS_MIN)
			return MIRROR_WINDOW;
	return MIRROR_PENDING;
}

static enum mirror_obstacle find_route(struct conn *c, struct mirror_end *e)
{
	const struct config *config = c->streams->loop->config;
	enum mirror_obstacle obstacle = mirror_routes_update(table_of(c), e);

	if (obstacle != MIRROR_NO_OBSTACLE)
		return obstacle;
	if (e->hop == MIRROR_HOP_LOCAL) {
		struct addr local = mirror_local_addr(&e->tuple),
			    peer = mirror_peer_addr(&e->tuple);

		/* A peer on this node gains from the packet path only if the VIP can move away. */
		if (!mirror_find_vip(config, &local) || mirror_find_vip(config, &peer))
			return MIRROR_PATH;
	}
	if (!mirror_egress_runs(table_of(c), e->ifindex) ||
		(e->hop == MIRROR_HOP_LOCAL && !mirror_egress_runs(table_of(c), MIRROR_LOOPBACK)))
		return MIRROR_FILTER;
	return MIRROR_PENDING;
}

/* Makes the socket send a window probe, which takes the packet path. */
static bool probe(struct conn *c, unsigned side)
{
	c->mirror.slot->end[side].own_seen = 0;
	return repair_probe(conn_fd(c, side));
}

/* Enters the slot, and probes both peers to prove the path and to learn their timestamps. */
static enum mirror_obstacle start(struct conn *c)
{
	struct mirror_slot slot = {.state = MIRROR_SWITCHING};
	enum mirror_obstacle obstacle = describe(c, &slot);

	for (unsigned side = 0; side < SIDES && obstacle == MIRROR_PENDING; side++)
		obstacle = find_route(c, &slot.end[side]);
	if (obstacle != MIRROR_PENDING)
		return obstacle;
	c->mirror.slot = mirror_table_add(table_of(c), &slot);
	if (!c->mirror.slot)
		return errno == EEXIST ? MIRROR_BUSY : MIRROR_TABLE_FULL;
	c->mirror.since_ms = (uint32_t)conn_age_ms(c);
	for (unsigned side = 0; side < SIDES; side++) {
		const struct mirror_end *e = &c->mirror.slot->end[side];

		/* Send a delayed acknowledgment first, as a window update. The probe would
		 * otherwise carry it, and the peer discards probes. A sender that thus misses the
		 * D-SACK for its tail loss probe assumes a loss, and ends its slow start. */
		if (c->side[side].bytes >= MIRROR_BOUND_MIN) {
			set_hold(c, side, MIRROR_REOPENING);
			repair_probe(conn_fd(c, side));
			set_hold(c, side, MIRROR_OPEN);
		}
		if (!probe(c, side))
			return MIRROR_UNAVAILABLE;
		/* With link_fd, find_route() has shown that the egress program runs. If the program
		 * has missed the probe, NAT must have changed the packet's addresses or ports. */
		if (!e->own_seen)
			return table_of(c)->link_fd >= 0 ? MIRROR_NAT : MIRROR_PATH;
		if (!mirror_routes_ignore_mark(table_of(c), e))
			return MIRROR_ROUTE;
	}
	return MIRROR_PENDING;
}

/* Tests for a peer that omits the DF flag and is behind a router, which may then fragment its
 * packets. The packet path cannot forward fragments. */
static bool may_send_fragments(const struct mirror_end *e)
{
	return e->is_heard & MIRROR_HEARD_WITHOUT_DF && e->hop != MIRROR_HOP_DIRECT &&
	       e->hop != MIRROR_HOP_LOCAL;
}

/* Explains a switch that has timed out. If a socket has received a packet that the ingress program
 * has not seen, the filter is at fault and not the peer. */
static enum mirror_obstacle cause_of_silence(const struct conn *c, uint32_t waited_ms)
{
	for (unsigned side = 0; side < SIDES; side++) {
		struct repair_info info;

		if (!c->mirror.slot->end[side].is_heard && repair_read(conn_fd(c, side), &info) &&
			info.silent_ms + REPROBE_MS / 2 < waited_ms)
			return MIRROR_FILTER;
	}
	return MIRROR_BUSY;
}

/* Returns the bytes from `side` that the other peer has yet to acknowledge. */
static uint64_t backlog(const struct conn *c, unsigned side)
{
	return (uint64_t)repair_unread(conn_fd(c, side)) + tunnel_unsent(c, side) +
	       stream_unacked(conn_fd(c, !side));
}

/* Replaces the drained sockets with the packet path. Returns false if they must continue for
 * now. */
static bool join(struct conn *c)
{
	/* The control thread must learn of each joined slot, because only it removes one. The event
	 * is therefore allocated while the switch can still be abandoned. */
	struct worker_event *event = mirrored_event(c->streams->loop, WORKER_EVENT_MIRROR_JOINED);
	const uint64_t bytes[SIDES] = {c->side[CLIENT].bytes, c->side[SERVER].bytes};
	enum mirror_hold before[SIDES];
	struct repair_info info;
	bool is_ready;

	/* The packets of a sealed socket are dropped. Data that arrives from here on is therefore
	 * never acknowledged, and its sender repeats it on the packet path. */
	for (unsigned side = 0; side < SIDES; side++) {
		before[side] = c->mirror.slot->end[side].hold;
		set_hold(c, side, MIRROR_SEALED);
	}
	/* The probes show the sockets' sequence numbers as they are on the wire. Behind a SYN
	 * proxy, the numbers that a socket reports are different. */
	is_ready = event && probe(c, CLIENT) && probe(c, SERVER) &&
		   mirror_calibrate(c->mirror.slot, bytes);
	/* A socket may have acknowledged more data, or a FIN, just before it was sealed. */
	for (unsigned side = 0; side < SIDES && is_ready; side++)
		is_ready = backlog(c, side) == 0 && repair_read(conn_fd(c, side), &info) &&
			   info.is_established;
	if (!is_ready) {
		for (unsigned side = 0; side < SIDES; side++)
			set_hold(c, side, before[side]);
		worker_event_free(event);
		return false;
	}
	mirror_set_state(c->mirror.slot, MIRROR_JOINED);
	c->mirror.is_bounded = false;
	/* The sockets close with a RST, which ends their connection tracking entries. Without a FIN
	 * before it, the client's next SYN from that port would revive the entry's SYN proxy state.
	 * The egress program turns these packets into window updates, which restart the senders. */
	stream_end(conn_fd(c, CLIENT));
	for (unsigned side = 0; side < SIDES; side++)
		stream_reset(conn_take_fd(c, side));
	mirrored_begin(c, event);
	return true;
}

/* Stops the senders with a zero window, so that the sockets can drain. `left` is each side's
 * backlog. The second sender is held only once the first direction has drained, or a slow receiver
 * would stall both directions. Returns true while only one is held and draining. That wait needs no
 * limit, because a sender whose receiver is slow has to wait anyway. */
static bool hold_senders(struct conn *c, const uint64_t left[SIDES])
{
	const struct mirror_end *end = c->mirror.slot->end;
	unsigned first = end[SERVER].hold != MIRROR_OPEN;

	if (end[CLIENT].hold == MIRROR_OPEN && end[SERVER].hold == MIRROR_OPEN) {
		first = left[SERVER] > left[CLIENT];
		/* A direction may drain only while the other flows, so the attempts alternate. */
		if (left[!first] > 0 && c->mirror.tries % 2 == 1)
			first = !first;
		set_hold(c, first, MIRROR_HELD);
	}
	if (end[!first].hold != MIRROR_OPEN)
		return false;
	if (left[first] == 0)
		set_hold(c, !first, MIRROR_HELD);
	c->mirror.since_ms = (uint32_t)conn_age_ms(c);
	return left[first] > 0;
}

/* Continues a switch that has its slot. */
static void advance(struct conn *c)
{
	const struct mirror_end *end = c->mirror.slot->end;
	const uint64_t left[SIDES] = {backlog(c, CLIENT), backlog(c, SERVER)};
	bool is_drained = left[CLIENT] + left[SERVER] == 0;
	/* No sender is held until both peers have been heard through the packet path. */
	bool is_proven = end[CLIENT].is_heard && end[SERVER].is_heard;
	bool may_wait = is_proven && !is_drained && hold_senders(c, left);
	uint32_t waited = (uint32_t)conn_age_ms(c) - c->mirror.since_ms, quiet;

	if (may_send_fragments(&end[CLIENT]) || may_send_fragments(&end[SERVER]))
		return give_up(c, MIRROR_FRAGMENTS);
	if (is_proven && is_drained && join(c))
		return;
	if (waited >= PATIENCE_MS)
		return give_up(c, cause_of_silence(c, waited));
	/* The receiver has stopped reading. The switch continues, but no longer counts as pending,
	 * so that a planned move does not wait for it. */
	if (may_wait && conn_idle_ms(c) >= PATIENCE_MS)
		mirror_set_obstacle(c, MIRROR_BUSY);
	for (unsigned side = 0; side < SIDES && waited >= REPROBE_MS; side++)
		if (is_drained || !end[side].is_heard)
			probe(c, side);
	/* The acknowledgment that ends the backlog causes no event, and the connection is idle
	 * until the worker notices it. The worker therefore looks often while data may be in
	 * flight. */
	quiet = may_wait ? (uint32_t)conn_idle_ms(c) : waited;
	look_in(c, LOOK_MIN_MS + MIN(quiet / (quiet < ROUND_TRIPS_MS ? 32 : 4), LOOK_MAX_MS));
}

static void step(struct conn *c)
{
	struct mirror_table *table = table_of(c);
	enum mirror_obstacle obstacle = MIRROR_PENDING;

	if (is_closing(c))
		return give_up(c, MIRROR_HALF_CLOSED);
	if (table->is_frozen) /* a hot upgrade is passing the mirrored connections on */
		return give_up(c, MIRROR_BUSY);
	/* Until the server responds, the worker keeps the client's first bytes for a retry on
	 * another server. A switch rules that retry out, so it waits, except for a planned move or
	 * upgrade. */
	if (c->hello && table->hurry == 0)
		return look_in(c, MAX(LOOK_MIN_MS, MIN(conn_age_ms(c), LOOK_MAX_MS)));
	if (c->hello)
		hello_drop(&c->streams->loop->buffers, &c->hello);
	if (!c->mirror.slot)
		obstacle = start(c);
	if (obstacle == MIRROR_PENDING)
		advance(c);
	else
		give_up(c, obstacle);
}

/* Tests whether a backlog, at the rate of delivery so far, would last for `ms`. */
static bool backlog_lasts(const struct conn *c, uint64_t ms)
{
	for (unsigned side = 0; side < SIDES; side++) {
		uint64_t left = c->mirror.bound[side].shift ? backlog(c, side) : 0;
		uint64_t delivered = c->side[side].bytes - MIN(left, c->side[side].bytes);

		if (left > 0 &&
			(double)left * (double)conn_age_ms(c) > (double)delivered * (double)ms)
			return true;
	}
	return false;
}

/* The timer of a connection with bounded buffers first fires at half of mirror_after. If its
 * backlog would last beyond mirror_after, the switch begins at once, so that it ends in time. */
void mirror_step(struct conn *c)
{
	uint64_t age = conn_age_ms(c), after = conn_config(c)->mirror_after_ms;

	if (age < after && c->mirror.is_bounded && !c->mirror.slot && c->mirror.tries == 0 &&
		table_of(c)->hurry == 0 && !backlog_lasts(c, after - age))
		look_in(c, after - age);
	else
		step(c);
}

bool mirror_hurry(struct conn *c, void *unused)
{
	(void)unused;
	if (c->step != STEP_PUMP || c->mirror.due.us == 0)
		return true;
	mirror_set_obstacle(c, MIRROR_PENDING);
	step(c);
	conn_arm_timer(c);
	return true;
}
