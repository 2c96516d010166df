/* Moves a connection from its sockets to the packet path. The sockets have acknowledged bytes that
 * only this host has, so those must be delivered first. Until the slot is joined, the switch can be
 * abandoned at any point without losing a byte. */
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

/* The server's replies must follow the client's VIP. A spare socket is still bound, so it needs a
 * source even if any will do. Returns false if there is no suitable VIP. */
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
	if (vip || !has_sources)
		to->source = (struct source_list){source, 1};
	return true;
}

/* The server must announce an MSS that fits what the client was offered, and be told one that fits the
 * client. A socket with the latter would hide the announcement, so the egress program lowers it. */
static void match_client(struct endpoint *to, const struct repair_info *client, bool is_legacy)
{
	uint32_t removed = (client->has_timestamps ? 0 : MIRROR_SYN_NO_TIMESTAMPS) |
			   (client->has_sack ? 0 : MIRROR_SYN_NO_SACK);

	to->mss = is_legacy ? client->mss : client->offered_mss;
	if (client->mss < to->mss)
		to->syn_priority =
			MIRROR_SYN_MSS_PRIORITY | MAX(client->mss, MSS_MIN) << 8 | removed;
	else if (removed)
		to->syn_priority = MIRROR_SYN_PRIORITY | removed;
}

static enum mirror_obstacle prepare(struct conn *c, struct endpoint *to, struct addr *source)
{
	struct hello *h = c->hello;
	struct repair_info client;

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
	match_client(to, &client, table_of(c)->is_legacy);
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

static void step(struct conn *c);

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
		set_hold(c, side, MIRROR_REOPENING);
		repair_probe(conn_fd(c, side));
	}
	mirror_table_remove(table_of(c), c->mirror.slot);
	c->mirror.slot = NULL;
}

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
	if (obstacle != MIRROR_BUSY)
		mirror_unbound(c);
}

static bool is_closing(const struct conn *c)
{
	const struct side *a = &c->side[CLIENT], *b = &c->side[SERVER];

	return a->ended || a->failed || a->eof || a->discards || b->ended || b->failed || b->eof ||
	       b->discards;
}

/* A socket that has sent its FIN sends no probe, so a held sender is released before that. */
void mirror_on_event(struct conn *c)
{
	if (is_closing(c))
		give_up(c, MIRROR_HALF_CLOSED);
	else if (c->mirror.slot &&
		 c->mirror.due.us > mono_add_ms(loop_now(c->streams->loop), LOOK_MIN_MS).us)
		look_in(c, LOOK_MIN_MS);
}

/* --- the switch --- */

/* Tests whether the server accepts the segments that the client may send. Older programs hide
 * whether it accepts more than the client has announced. */
static bool server_fits(struct conn *c, const struct mirror_slot *s,
	const struct repair_info info[SIDES], uint32_t announced)
{
	const struct mirror_tuple *tuple = &s->end[SERVER].tuple;
	struct addr server = mirror_peer_addr(tuple);
	uint32_t headers = mirror_ip_bytes(tuple) + sizeof(((union mirror_l4 *)0)->tcp);
	uint32_t needed = table_of(c)->is_legacy ? MIN(info[CLIENT].mss, s->mss) : s->mss;

	return info[SERVER].mtu >= needed + headers &&
	       mirror_mss_fits(table_of(c), &server, announced, MIN(needed, MSS_MAX),
		       loop_now(c->streams->loop));
}

static enum mirror_obstacle describe(struct conn *c, struct mirror_slot *ret)
{
	struct repair_info info[SIDES];
	uint32_t mss[SIDES], window[SIDES];

	for (unsigned side = 0; side < SIDES; side++) {
		int fd = conn_fd(c, side);
		struct addr peer, local;

		if (!repair_read(fd, &info[side]) || !info[side].is_established ||
			stream_peer(fd, &peer) < 0 || stream_local(fd, &local) < 0)
			return MIRROR_HALF_CLOSED;
		if (!repair_read_limits(fd, &mss[side], &window[side]))
			return MIRROR_UNAVAILABLE;
		if (mirror_stalls_has(table_of(c), &peer, loop_now(c->streams->loop)))
			return MIRROR_STALLED;
		ret->end[side] = (struct mirror_end){.tuple = mirror_tuple_of(&peer, &local),
			.peer_scale = info[side].peer_scale,
			.local_scale = info[side].local_scale};
	}
	ret->has_timestamps = info[CLIENT].has_timestamps;
	ret->mss = (uint16_t)info[CLIENT].offered_mss;
	if (info[SERVER].has_timestamps != ret->has_timestamps ||
		!server_fits(c, ret, info, mss[SERVER]))
		return MIRROR_OPTIONS;
	for (unsigned side = 0; side < SIDES; side++)
		if (info[side].peer_scale < info[!side].local_scale &&
			window[side] >> info[!side].local_scale < WINDOW_UNITS_MIN)
			return MIRROR_WINDOW;
	return MIRROR_PENDING;
}

/* A peer on this node gains from the packet path only if the VIP can move away from it. */
static bool can_outlive_vip(const struct conn *c, const struct mirror_tuple *tuple)
{
	const struct config *config = c->streams->loop->config;
	struct addr local = mirror_local_addr(tuple), peer = mirror_peer_addr(tuple);

	return mirror_find_vip(config, &local) && !mirror_find_vip(config, &peer);
}

static enum mirror_obstacle find_route(struct conn *c, struct mirror_end *e)
{
	enum mirror_obstacle obstacle = mirror_routes_update(table_of(c), e);

	if (obstacle != MIRROR_NO_OBSTACLE)
		return obstacle;
	if (e->hop == MIRROR_HOP_LOCAL && !can_outlive_vip(c, &e->tuple))
		return MIRROR_PATH;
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

/* A probe would carry the socket's delayed acknowledgment, and the peer discards probes. A sender that
 * thus misses the D-SACK for its tail loss probe believes in a loss, and ends its slow start. */
static void acknowledge(struct conn *c, unsigned side)
{
	set_hold(c, side, MIRROR_REOPENING);
	repair_probe(conn_fd(c, side));
	set_hold(c, side, MIRROR_OPEN);
}

/* Enters the tuples, and probes both peers to prove the path and to learn their timestamps. The egress
 * program runs, so if it misses the probe, the packet had another tuple by then. */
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

		if (c->side[side].bytes >= MIRROR_BOUND_MIN)
			acknowledge(c, side);
		if (!probe(c, side))
			return MIRROR_UNAVAILABLE;
		if (!e->own_seen)
			return table_of(c)->link_fd >= 0 ? MIRROR_NAT : MIRROR_PATH;
		if (!mirror_routes_ignore_mark(table_of(c), e))
			return MIRROR_ROUTE;
	}
	return MIRROR_PENDING;
}

/* Only a router fragments packets. */
static bool may_send_fragments(const struct mirror_end *e)
{
	return e->is_heard & MIRROR_HEARD_WITHOUT_DF && e->hop != MIRROR_HOP_DIRECT &&
	       e->hop != MIRROR_HOP_LOCAL;
}

/* Explains a switch that has waited in vain. A socket may have received what the ingress program
 * has missed. */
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

/* Returns whether the sealed sockets are drained and the slot has their numbers. Data that arrives
 * after this check is never acknowledged, so its sender repeats it on the packet path. */
static bool calibrate(struct conn *c)
{
	const uint64_t bytes[SIDES] = {c->side[CLIENT].bytes, c->side[SERVER].bytes};

	if (!probe(c, CLIENT) || !probe(c, SERVER))
		return false;
	if (!mirror_calibrate(c->mirror.slot, bytes))
		return false;
	for (unsigned side = 0; side < SIDES; side++) {
		struct repair_info info;

		if (backlog(c, side) > 0 || !repair_read(conn_fd(c, side), &info) ||
			!info.is_established)
			return false;
	}
	return true;
}

/* The sockets close with a RST, which ends their connection tracking entries. Without a FIN before
 * it, the client's next SYN from that port would revive the entry's SYN proxy state. The egress
 * program turns these packets into window updates. */
static bool join(struct conn *c)
{
	struct worker_event *event = mirrored_event(c->streams->loop, WORKER_EVENT_MIRROR_JOINED);
	enum mirror_hold before[SIDES];

	for (unsigned side = 0; side < SIDES; side++) {
		before[side] = c->mirror.slot->end[side].hold;
		set_hold(c, side, MIRROR_SEALED);
	}
	if (!event || !calibrate(c)) {
		for (unsigned side = 0; side < SIDES; side++)
			set_hold(c, side, before[side]);
		worker_event_free(event);
		return false;
	}
	mirror_set_state(c->mirror.slot, MIRROR_JOINED);
	c->mirror.is_bounded = false;
	stream_end(conn_fd(c, CLIENT));
	for (unsigned side = 0; side < SIDES; side++)
		stream_reset(conn_take_fd(c, side));
	mirrored_begin(c, event);
	return true;
}

/* Holds one sender at a time, because a long hold of both would stall a light direction behind a
 * slow one. A direction may drain only while the other flows, so the order alternates. Returns
 * whether the wait is unlimited: a sender whose receiver is slow would have to wait anyway. */
static bool hold_senders(struct conn *c, const uint64_t left[SIDES])
{
	const struct mirror_end *end = c->mirror.slot->end;
	unsigned first = end[SERVER].hold != MIRROR_OPEN;

	if (end[CLIENT].hold == MIRROR_OPEN && end[SERVER].hold == MIRROR_OPEN) {
		first = left[SERVER] > left[CLIENT];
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

/* The last acknowledgment causes no event, and the line is idle until the worker has noticed it. */
static uint32_t pause_ms(uint32_t waited_ms)
{
	return LOOK_MIN_MS + MIN(waited_ms / (waited_ms < ROUND_TRIPS_MS ? 32 : 4), LOOK_MAX_MS);
}

/* No sender is held until both peers have been heard through the packet path. */
static void advance(struct conn *c)
{
	const struct mirror_end *end = c->mirror.slot->end;
	const uint64_t left[SIDES] = {backlog(c, CLIENT), backlog(c, SERVER)};
	bool is_drained = left[CLIENT] + left[SERVER] == 0;
	bool is_proven = end[CLIENT].is_heard && end[SERVER].is_heard;
	bool may_wait = is_proven && !is_drained && hold_senders(c, left);
	uint32_t waited = (uint32_t)conn_age_ms(c) - c->mirror.since_ms;

	if (may_send_fragments(&end[CLIENT]) || may_send_fragments(&end[SERVER]))
		return give_up(c, MIRROR_FRAGMENTS);
	if (is_proven && is_drained && join(c))
		return;
	if (waited >= PATIENCE_MS)
		return give_up(c, cause_of_silence(c, waited));
	if (may_wait && conn_idle_ms(c) >= PATIENCE_MS)
		mirror_set_obstacle(c, MIRROR_BUSY);
	for (unsigned side = 0; side < SIDES && waited >= REPROBE_MS; side++)
		if (is_drained || !end[side].is_heard)
			probe(c, side);
	look_in(c, pause_ms(may_wait ? conn_idle_ms(c) : waited));
}

static void step(struct conn *c)
{
	struct mirror_table *table = table_of(c);
	enum mirror_obstacle obstacle = MIRROR_PENDING;

	if (is_closing(c))
		return give_up(c, MIRROR_HALF_CLOSED);
	if (table->is_frozen)
		return give_up(c, MIRROR_BUSY);
	/* Until the server responds, another one could still take the connection. */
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

/* The switch of a connection with a slow receiver begins early, so that it ends in time. */
void mirror_step(struct conn *c)
{
	uint64_t age = conn_age_ms(c), after = conn_config(c)->mirror_after_ms;

	if (age < after && c->mirror.is_bounded && !c->mirror.slot && c->mirror.tries == 0 &&
		table_of(c)->hurry == 0 && !backlog_lasts(c, after - age))
		look_in(c, after - age);
	else
		step(c);
}
