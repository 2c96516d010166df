/* Starts and ends the machines' processes, and carries the packets of lib/gossip between them. */
#include "world.h"

#include "base/bug.h"
#include "base/wire.h"

#include <stdlib.h>

enum {
	HEARTBEAT_MS = 200, /* the profile `slow` */
	FAILURE_TIMEOUT_MS = 3000,
	DELAY_MIN_US = 15000,
	DELAY_MAX_US = 25000,
};

struct packet {
	bool is_used, is_addressed;
	uint32_t from, to;
	size_t n;
	uint8_t payload[GOSSIP_SEND_MAX];
};

static struct gossip_time time_of(const struct world *w)
{
	return (struct gossip_time){world_mono(w), UINT64_C(1700000000000) + w->now / 1000};
}

static struct gossip_addr addr_of(uint32_t index)
{
	return (struct gossip_addr){{[10] = 0xff, 0xff, 10, 0, 1, (uint8_t)index}, 7946};
}

static uint64_t id_of(uint32_t index)
{
	return index + 1;
}

/* --- packets --- */

static bool is_lost(struct world *w)
{
	if (w->plan.has_gaps && w->now >= w->gap_until) {
		w->gap_from = w->now + world_between(w, 5 * SECOND, MINUTE);
		w->gap_until = w->gap_from + world_between(w, SECOND / 2, 2 * SECOND);
	}
	return (w->now >= w->gap_from && w->now < w->gap_until) ||
	       prng_below(&w->rng, 1000) < w->plan.loss_permille;
}

static void send_packet(struct world *w, const struct machine *m, const struct gossip_packet *out)
{
	uint32_t to = out->addr.ip[15], slot = 0;
	struct packet *p;

	if (!fault_passes(w, m, &w->machines[to], false) || is_lost(w))
		return;
	while (slot < w->n_packets && w->packets[slot].is_used)
		slot++;
	if (slot == w->n_packets)
		w->packets = realloc(w->packets, ++w->n_packets * sizeof(*w->packets));
	BUG_ON(!w->packets);
	p = &w->packets[slot];
	p->is_used = true;
	p->is_addressed = out->to != 0;
	p->from = m->index;
	p->to = to;
	p->n = out->payload.n;
	memcpy(p->payload, out->payload.p, p->n);
	world_at(w, w->now + world_between(w, DELAY_MIN_US, DELAY_MAX_US), ON_PACKET, slot, 0);
}

static void on_gossip_event(struct world *w, struct machine *m, const struct gossip_event *e)
{
	static const char *const states[] = {"alive", "suspect", "dead", "stopped"};

	if (e->event == GOSSIP_EVENT_MEMBER && e->state != GOSSIP_SUSPECT)
		world_trace(w, m, "finds %s %s", w->machines[e->id - 1].name, states[e->state]);
	if (e->event == GOSSIP_EVENT_MEMBER)
		w->figures.deaths += e->state == GOSSIP_DEAD;
	else if (e->event == GOSSIP_EVENT_LIVENESS)
		m->liveness[e->id - 1] = (struct liveness){.is_wanted = e->wanted};
	else if (e->event == GOSSIP_EVENT_EPOCH)
		m->epoch = e->epoch;
	else if (e->event == GOSSIP_EVENT_ITEM)
		world_at(w, w->now, ON_PROPAGATED, 0, 0); /* a drain changes what is right */
}

static void drain(struct world *w, struct machine *m)
{
	struct gossip_packet packet;
	struct gossip_event event;
	uint64_t at;

	while (gossip_event(m->gossip, &event))
		on_gossip_event(w, m, &event);
	while (gossip_output(m->gossip, time_of(w), &packet))
		send_packet(w, m, &packet);
	at = w->now + mono_diff_us(world_mono(w), gossip_deadline(m->gossip));
	if (at < m->armed) {
		m->armed = at;
		world_at(w, at, ON_GOSSIP, m->index, 0);
	}
}

void cluster_on_packet(struct world *w, uint32_t slot)
{
	struct packet *p = &w->packets[slot];
	struct machine *m = &w->machines[p->to];
	struct gossip_addr from = addr_of(p->from);

	p->is_used = false;
	if (!machine_runs(m))
		return;
	if (p->from == p->to)
		gossip_input_own(
			m->gossip, time_of(w), &from, p->is_addressed, span_of(p->payload, p->n));
	else
		gossip_input(m->gossip, time_of(w), &from, id_of(p->from), p->is_addressed,
			span_of(p->payload, p->n));
	drain(w, m);
}

void cluster_on_timer(struct world *w, struct machine *m)
{
	if (w->now != m->armed)
		return;
	m->armed = FOREVER;
	if (!machine_runs(m))
		return;
	if (mono_reached(world_mono(w), gossip_deadline(m->gossip)))
		gossip_tick(m->gossip, time_of(w));
	drain(w, m);
}

/* A liveness connection opens or closes only if both kernels can talk. */
void cluster_check_liveness(struct world *w, struct machine *m)
{
	for (uint32_t i = 0; i < w->plan.n_machines && machine_runs(m); i++) {
		const struct machine *peer = &w->machines[i];
		struct liveness *l = &m->liveness[i];
		bool is_open = peer->gossip && (!l->is_open || l->epoch == peer->epoch);

		if (!l->is_wanted || is_open == l->is_open || peer->state == MACHINE_OFF ||
			!fault_passes(w, m, peer, false) || !fault_passes(w, peer, m, false))
			continue;
		l->is_open = is_open;
		l->epoch = peer->epoch;
		gossip_liveness(m->gossip, time_of(w), id_of(i), is_open);
		drain(w, m);
	}
}

/* --- records and items --- */

void cluster_publish(struct world *w, struct machine *m, struct span status)
{
	if (span_eq(status, gossip_record(m->gossip, id_of(m->index), RECORD_DNS_FAILOVER)))
		return;
	gossip_publish(m->gossip, time_of(w), RECORD_DNS_FAILOVER, status);
	drain(w, m);
}

void cluster_set_item(
	struct world *w, struct machine *m, uint8_t kind, const char *key, const char *value)
{
	gossip_item_set(m->gossip, time_of(w),
		&(struct item){.kind = kind, .key = span_str(key), .value = span_str(value)});
	for (uint32_t i = 0; kind == ITEM_REMOVED && i < w->plan.n_machines; i++)
		if (strcmp(w->machines[i].name, key) == 0)
			gossip_forget(m->gossip, time_of(w), id_of(i));
	drain(w, m);
}

bool cluster_has_item(const struct machine *m, uint8_t kind, const char *key)
{
	struct item item;

	return m->gossip && gossip_item(m->gossip, kind, span_str(key), &item) && item.value.n > 0;
}

static void store_items(struct world *w, struct machine *m)
{
	struct wire_writer out = wire_write(m->items, sizeof(m->items));

	for (size_t i = 0; i < gossip_items(m->gossip); i++) {
		struct wire_writer length = out;
		struct item item;

		gossip_item_at(m->gossip, i, &item);
		wire_put_u16(&out, 0);
		item_encode(&out, world_mono(w), &item);
		wire_put_u16(&length, (uint16_t)(out.p - length.p - 2));
	}
	m->items_bytes = wire_written(&out);
}

static void load_items(struct world *w, struct machine *m)
{
	struct wire_reader in = wire_read(span_of(m->items, m->items_bytes));
	struct item item;

	while (wire_left(&in) > 0)
		if (item_decode(wire_bytes(&in, wire_u16(&in)), world_mono(w), &item))
			gossip_item_load(m->gossip, time_of(w), &item);
}

/* --- processes --- */

void cluster_start(struct world *w, struct machine *m)
{
	struct gossip_addr peers[MACHINES_MAX];
	struct gossip_config config = {.node = m->name,
		.id = id_of(m->index),
		.self = addr_of(m->index),
		.heartbeat_ms = HEARTBEAT_MS,
		.failure_timeout_ms = FAILURE_TIMEOUT_MS,
		.peers = peers,
		.n_peers = w->plan.n_machines,
		.epoch = time_of(w).wall_ms,
		.seed = prng_next(&w->rng),
		.version = "sim"};

	for (uint32_t i = 0; i < w->plan.n_machines; i++)
		peers[i] = addr_of(i);
	world_trace(w, m, "starts");
	m->gossip = gossip_new(&config, time_of(w));
	BUG_ON(!m->gossip);
	m->state = MACHINE_SERVING;
	m->epoch = config.epoch;
	m->armed = FOREVER;
	memset(m->liveness, 0, sizeof(m->liveness));
	load_items(w, m);
	drain(w, m);
	world_at(w, w->now + world_between(w, 0, SECOND), ON_TICK, m->index, m->run);
}

void cluster_stop(struct world *w, struct machine *m, uint64_t wait_us)
{
	m->state = MACHINE_STOPPING;
	gossip_leave(m->gossip, time_of(w));
	drain(w, m);
	world_at(w, w->now + wait_us, ON_EXIT, m->index, m->run);
}

void cluster_exit(struct world *w, struct machine *m, enum machine_state state)
{
	world_trace(w, m, "ends");
	store_items(w, m);
	driver_close(m);
	gossip_free(m->gossip);
	m->gossip = NULL;
	m->state = state;
	m->blocked_until = 0;
	m->run++;
	for (uint32_t i = 0; i < w->plan.n_machines; i++)
		cluster_check_liveness(w, &w->machines[i]);
}

void cluster_resume(struct world *w, struct machine *m)
{
	gossip_lagged(m->gossip, time_of(w), w->now - m->hung_at);
	m->hung_at = 0;
	drain(w, m);
}
