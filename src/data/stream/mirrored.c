/* A connection on the packet path. It has no sockets and causes no events, so its timer follows the
 * slot. Limits, commands, counters and the access log treat it like any other connection. */
#include "data/stream/mirror.h"

#include "data/stream/account.h"
#include "data/stream/routing.h"
#include "data/stream/streams.h"
#include "runtime/access_record.h"
#include "runtime/mirror/source.h"
#include "runtime/route.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
	POLL_ACTIVE_MS = 200,
	POLL_IDLE_MS = 1000,
	FIRST_POLL_MS = 600, /* a poll probes, and Linux answers one probe per 500 ms */
};

static void probe(struct conn *c)
{
	mirror_table_probe(c->streams->loop->load->mirror, c->mirror.slot);
}

/* --- events for the control thread --- */

struct worker_event *mirrored_event(struct loop *loop, enum worker_event_kind kind)
{
	struct worker_event *event = worker_event_new(kind, loop->index);

	if (event)
		event->items.mirrored = malloc(sizeof(*event->items.mirrored));
	if (!event || !event->items.mirrored) {
		worker_event_free(event);
		return NULL;
	}
	event->n = 1;
	return event;
}

static void report(struct conn *c, struct worker_event *event)
{
	struct span sni = name_pair_sni(c->names), alpn = name_pair_alpn(c->names);

	if (!event)
		return;
	*event->items.mirrored = (struct mirror_session){
		.slot = c->mirror.slot,
		.client = c->client,
		.age_ms = conn_total_us(c) / 1000,
		.idle_ms = conn_idle_ms(c),
		.hello_us = c->side[CLIENT].ready_us,
		.connect_us = c->side[SERVER].ready_us,
		.first_byte_us = c->first_byte_us,
		.counted = {c->side[CLIENT].bytes, c->side[SERVER].bytes},
		.listener = c->listener,
		.backend = c->assigned.backend,
		.server_id = c->assigned.server_id,
		.mss = c->mirror.slot->mss,
		.retries = c->assigned.retries,
		.sni_len = (uint8_t)sni.n,
		.alpn_len = (uint8_t)alpn.n,
	};
	if (c->names)
		memcpy(event->items.mirrored->names, c->names->text, sni.n + alpn.n);
	loop_send_event(c->streams->loop, event);
}

/* --- following the slot --- */

/* The first poll probes, in case a window update or a RST was lost at the switch. */
static void enter(struct conn *c)
{
	c->step = STEP_MIRRORED;
	c->mirror.slot->end[CLIENT].is_suspect = 1;
	mirror_watch_begin(c);
	c->mirror.due = mono_add_ms(loop_now(c->streams->loop), FIRST_POLL_MS);
	mirror_set_obstacle(c, MIRROR_NO_OBSTACLE);
}

void mirrored_begin(struct conn *c, struct worker_event *event)
{
	enter(c);
	report(c, event);
}

void mirrored_count(struct conn *c)
{
	const struct mirror_slot *s = c->mirror.slot;

	for (unsigned side = 0; side < SIDES; side++) {
		struct side *in = &c->side[side];
		uint64_t bytes = mirror_bytes(s, side);
		bool has_closed = MIRROR_LOAD(s->end[side].has_closed);

		if (bytes > in->bytes || has_closed != in->eof)
			c->active_ms = (uint32_t)conn_age_ms(c);
		in->eof = has_closed;
		if (bytes > in->bytes)
			account_bytes(c, side, bytes - in->bytes);
	}
}

/* Forgets the connection without logging it. */
static void release(struct conn *c)
{
	struct loop *loop = c->streams->loop;

	mirrored_count(c);
	counter_add(&loop->counters->listeners[c->listener].closed, 1);
	if (assignment_has_backend(&c->assigned))
		account_backend_left(c);
	report(c, mirrored_event(loop, WORKER_EVENT_MIRROR_RELEASED));
	conn_free(c);
}

/* Finishes the connection if the peers have ended it, here or on another owner. */
static bool has_finished(struct conn *c)
{
	const struct mirror_slot *s = c->mirror.slot;
	bool was_client_first;

	if (mirror_state_of(s) == MIRROR_ENDED) { /* the other owner has logged it */
		release(c);
		return true;
	}
	if (!mirror_is_over(s))
		return false;
	if (mirror_is_closed(s)) {
		was_client_first = MIRROR_LOAD(s->end[CLIENT].has_closed) == 1;
		conn_finish(c, was_client_first ? END_CLIENT_CLOSED : END_SERVER_CLOSED);
	} else {
		was_client_first = s->end[SERVER].sent_rst != 1 && s->end[CLIENT].sent_rst;
		conn_finish(c, was_client_first ? END_CLIENT_RESET : END_SERVER_RESET);
	}
	return true;
}

bool mirrored_poll(struct conn *c)
{
	struct mono now = loop_now(c->streams->loop);
	enum end_reason reason;
	bool probes = false;

	if (has_finished(c))
		return false;
	mirrored_count(c);
	if (!mono_reached(now, c->mirror.due))
		return true;
	reason = mirror_watch(c, &probes);
	if (reason != END_NONE) {
		conn_finish(c, reason);
		return false;
	}
	c->mirror.due = mono_add_ms(
		now, conn_idle_ms(c) < POLL_IDLE_MS && !probes ? POLL_ACTIVE_MS : POLL_IDLE_MS);
	return true;
}

void mirrored_end(struct conn *c)
{
	bool is_closed = mirror_is_closed(c->mirror.slot);

	mirror_set_state(c->mirror.slot, is_closed ? MIRROR_ENDED : MIRROR_RESET);
	if (!is_closed)
		probe(c);
	report(c, mirrored_event(c->streams->loop, WORKER_EVENT_MIRROR_ENDED));
}

/* --- changing the owner --- */

/* Tests whether another node can continue the connection. is_replicated alone does not show that,
 * because a peer's confirmation may arrive after a reload has removed one of the two VIPs. */
static bool can_move(const struct conn *c)
{
	for (unsigned side = 0; side < SIDES; side++) {
		struct addr local = mirror_local_addr(&c->mirror.slot->end[side].tuple);

		if (!mirror_find_vip(loop_snapshot(c->streams->loop)->config, &local))
			return false;
	}
	return MIRROR_LOAD(c->mirror.slot->is_replicated);
}

bool mirrored_loses_source(const struct conn *c, const struct addr *vip)
{
	struct addr source = mirror_local_addr(&c->mirror.slot->end[SERVER].tuple);

	return addr_ip_eq(&source, vip) && !can_move(c);
}

bool mirrored_release(struct conn *c, void *address)
{
	const struct addr *vip = address;
	struct addr local;

	if (c->step != STEP_MIRRORED)
		return true;
	local = conn_local(c);
	if (vip->family != AF_UNSPEC && !(addr_ip_eq(&local, vip) && can_move(c)))
		return true;
	if (!has_finished(c))
		release(c);
	return true;
}

/* Counts an adopted connection like a new one, but applies no connection limit: it exists
 * already. */
static void count_adopted(struct conn *c, const struct mirror_session *s)
{
	struct loop *loop = c->streams->loop;
	const struct snapshot *snapshot = loop_snapshot(loop);

	load_enter(loop->load, 0);
	c->source = admission_adopt(loop, &c->client);
	counter_add(&loop->counters->listeners[c->listener].opened, 1);
	if (s->backend >= snapshot->n_backends || !snapshot->backends[s->backend].conf)
		return;
	c->assigned = (struct assignment){
		.backend = s->backend, .server_id = s->server_id, .retries = s->retries};
	counter_add(&loop->counters->backends[s->backend].opened, 1);
	if (s->server_id == UINT32_MAX)
		return;
	c->assigned.holds_slot = c->assigned.is_open =
		load_enter_server(loop->load, s->server_id, 0);
	counter_add(&loop->counters->servers[s->server_id].opened, 1);
}

static void restore(struct conn *c, const struct mirror_session *s)
{
	uint64_t uptime_ms = c->started.us / 1000;

	/* The monotonic clock starts at boot, so `started` cannot express a connection that is
	 * older. earlier_s keeps the rest of its age. */
	c->mirror.earlier_s =
		s->age_ms > uptime_ms ? (uint32_t)((s->age_ms - uptime_ms + 999) / 1000) : 0;
	c->started.us -= (s->age_ms - MIN(s->age_ms, (uint64_t)c->mirror.earlier_s * 1000)) * 1000;
	c->active_ms = (uint32_t)(conn_age_ms(c) - MIN(s->idle_ms, conn_age_ms(c)));
	c->side[CLIENT].ready_us = s->hello_us;
	c->side[SERVER].ready_us = s->connect_us;
	c->first_byte_us = s->first_byte_us;
	c->side[CLIENT].bytes = s->counted[CLIENT];
	c->side[SERVER].bytes = s->counted[SERVER];
	if (s->sni_len + s->alpn_len > 0)
		c->names = name_table_get(&c->streams->names, span_of(s->names, s->sni_len),
			span_of(s->names + s->sni_len, MIN(s->alpn_len, ACCESS_ALPN_MAX)));
	c->mirror.slot = s->slot;
}

/* Finds the route that leads to the session's backend, for the access log and for reloads. */
static void find_route(struct conn *c)
{
	uint16_t backend = UINT16_MAX;

	c->opaque = conn_config(c)->mode == MODE_TCP;
	route_conn(c, &backend);
	if (backend == c->assigned.backend)
		return;
	c->route = ROUTE_NONE;
	c->opaque = c->opaque || name_pair_sni(c->names).n == 0;
}

/* Returns a session that the worker cannot adopt to the control thread, which tries again later. If
 * this node has no listener for it, the connection is reset instead. */
static void refuse_session(struct loop *loop, const struct mirror_session *session)
{
	bool ends = session->listener == UINT16_MAX;
	struct worker_event *event = mirrored_event(
		loop, ends ? WORKER_EVENT_MIRROR_ENDED : WORKER_EVENT_MIRROR_RELEASED);

	if (ends) {
		mirror_set_state(session->slot, MIRROR_RESET);
		mirror_table_probe(loop->load->mirror, session->slot);
	}
	if (event)
		*event->items.mirrored = *session;
	loop_send_event(loop, event);
}

void mirrored_adopt(struct streams *streams, const struct mirror_session *session)
{
	struct loop *loop = streams->loop;
	const struct snapshot *snapshot = loop_snapshot(loop);
	struct conn *c = NULL;

	if (generation_listener(loop_newest(loop), session->listener))
		c = conn_new(streams, session->listener, loop->pins.newest, &session->client);
	if (!c)
		return refuse_session(loop, session);
	restore(c, session);
	count_adopted(c, session);
	find_route(c);
	enter(c);
	/* The numbers in a standby's copy may be old. A probe makes both peers repeat their last
	 * acknowledgment, which updates the slot. */
	probe(c);
	if (snapshot_is_banned(snapshot, &c->client))
		conn_finish(c, END_BANNED);
	else
		conn_arm_timer(c);
}
