/* Moves a connection from its sockets to the packet path. The sockets have acknowledged bytes that
 * only this host has, so those must be delivered first. Until the slot is joined, the switch can be
 * abandoned at any point without losing a byte. */
#include "data/stream/mirror.h"

#include "data/stream/streams.h"
#include "data/stream/tunnel.h"
#include "mirror/rewrite.h"
#include "net/repair.h"
#include "net/stream.h"
#include "runtime/mirror/source.h"

#include <errno.h>
#include <sys/param.h>

_Static_assert((int)CLIENT == MIRROR_CLIENT && (int)SERVER == MIRROR_SERVER, "sides index slots");

enum {
	LOOK_MIN_MS = 1, /* the timer's next step */
	LOOK_MAX_MS = 1000,
	PATIENCE_MS = 2000, /* for a probe's reply, and while both senders are held */
	REPROBE_MS = 600,   /* Linux answers one probe per 500 ms */
	RETRY_MS = 1000,    /* doubles with each failure */
	RETRY_DOUBLINGS = 6,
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
	to->mss = client.mss;
	if (!client.has_timestamps)
		to->syn_priority |= MIRROR_SYN_PRIORITY | MIRROR_SYN_NO_TIMESTAMPS;
	if (!client.has_sack)
		to->syn_priority |= MIRROR_SYN_PRIORITY | MIRROR_SYN_NO_SACK;
	return MIRROR_PENDING;
}

void mirror_prepare(struct conn *c, struct endpoint *to, struct addr *source)
{
	mirror_uncount(c);
	c->mirror.due.us = 0;
	c->mirror.obstacle = conn_config(c)->mirror ? prepare(c, to, source) : MIRROR_NO_OBSTACLE;
}

void mirror_schedule(struct conn *c)
{
	mirror_set_obstacle(c, (enum mirror_obstacle)c->mirror.obstacle);
	if (c->mirror.obstacle == MIRROR_PENDING)
		c->mirror.due = mono_add_ms(
			c->started, table_of(c)->hurry > 0 ? 0 : conn_config(c)->mirror_after_ms);
}

bool mirror_hurry(struct conn *c, void *unused)
{
	(void)unused;
	if (c->step != STEP_PUMP || c->mirror.due.us == 0)
		return true;
	mirror_set_obstacle(c, MIRROR_PENDING);
	mirror_step(c);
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
	look_in(c, RETRY_MS << MIN(c->mirror.tries, RETRY_DOUBLINGS));
	c->mirror.tries = c->mirror.tries < UINT8_MAX ? c->mirror.tries + 1 : RETRY_DOUBLINGS;
	if (obstacle == MIRROR_HALF_CLOSED || obstacle == MIRROR_OPTIONS)
		c->mirror.due.us = 0;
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
	else if (c->mirror.due.us > mono_add_ms(loop_now(c->streams->loop), LOOK_MIN_MS).us)
		look_in(c, LOOK_MIN_MS);
}

/* --- the switch --- */

static enum mirror_obstacle describe(struct conn *c, struct mirror_slot *ret)
{
	struct repair_info info[SIDES];

	for (unsigned side = 0; side < SIDES; side++) {
		int fd = conn_fd(c, side);
		struct addr peer, local;

		if (!repair_read(fd, &info[side]) || !info[side].is_established ||
			stream_peer(fd, &peer) < 0 || stream_local(fd, &local) < 0)
			return MIRROR_HALF_CLOSED;
		ret->end[side] = (struct mirror_end){.tuple = mirror_tuple_of(&peer, &local),
			.peer_scale = info[side].peer_scale,
			.local_scale = info[side].local_scale};
	}
	ret->has_timestamps = info[CLIENT].has_timestamps;
	info[SERVER].mss = mirror_table_server_mss(
		table_of(c), &ret->end[SERVER].tuple, info[SERVER].mss, loop_now(c->streams->loop));
	if (info[SERVER].has_timestamps != ret->has_timestamps ||
		info[SERVER].mss < info[CLIENT].mss)
		return MIRROR_OPTIONS;
	return MIRROR_PENDING;
}

/* Enters the tuples, and probes both peers to learn their timestamps. */
static enum mirror_obstacle start(struct conn *c)
{
	struct mirror_slot slot = {.state = MIRROR_SWITCHING};
	enum mirror_obstacle obstacle = describe(c, &slot);

	if (obstacle != MIRROR_PENDING)
		return obstacle;
	c->mirror.slot = mirror_table_add(table_of(c), &slot);
	if (!c->mirror.slot)
		return errno == EEXIST ? MIRROR_BUSY : MIRROR_TABLE_FULL;
	c->mirror.since_ms = (uint32_t)conn_age_ms(c);
	for (unsigned side = 0; side < SIDES; side++) {
		if (!repair_probe(conn_fd(c, side)))
			return MIRROR_UNAVAILABLE;
		if (!c->mirror.slot->end[side].own_seen)
			return MIRROR_PATH;
	}
	return MIRROR_PENDING;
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

	for (unsigned side = 0; side < SIDES; side++) {
		c->mirror.slot->end[side].own_seen = 0;
		if (!repair_probe(conn_fd(c, side)))
			return false;
	}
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

static void advance(struct conn *c)
{
	const struct mirror_end *end = c->mirror.slot->end;
	const uint64_t left[SIDES] = {backlog(c, CLIENT), backlog(c, SERVER)};
	bool is_drained = left[CLIENT] + left[SERVER] == 0;
	bool may_wait = !is_drained && hold_senders(c, left);
	uint32_t waited = (uint32_t)conn_age_ms(c) - c->mirror.since_ms;

	if (is_drained && end[CLIENT].is_heard && end[SERVER].is_heard && join(c))
		return;
	if (waited >= PATIENCE_MS)
		return give_up(c, MIRROR_BUSY);
	if (may_wait && conn_idle_ms(c) >= PATIENCE_MS)
		mirror_set_obstacle(c, MIRROR_BUSY);
	for (unsigned side = 0; side < SIDES && waited >= REPROBE_MS; side++)
		if (is_drained || !end[side].is_heard)
			repair_probe(conn_fd(c, side));
	look_in(c, LOOK_MIN_MS + MIN((may_wait ? conn_idle_ms(c) : waited) / 4, LOOK_MAX_MS));
}

void mirror_step(struct conn *c)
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
