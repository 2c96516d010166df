/* Schedules, encodes and processes heartbeats, and starts repairs when their hashes differ. */
#include "gossip/private.h"

enum {
	URGENT_PART = 5,	/* urgent rounds are at least 1/5 interval apart */
	URGENT_LATE_FACTOR = 4, /* and at least this multiple of the timer lateness */
	EARLY_PART = 16,	/* rounds are up to 1/16 interval early, and never late */
	VOTES_BYTES = 640,	/* limit per heartbeat */
	HOLD_MAX_US = 60 * 1000 * 1000,
	REPAIR_TRIES = 12, /* before the backoff starts */
	REPAIR_HEARTBEATS_MAX = 16,
	REPAIR_NODES_PER_HEARTBEAT = 10,
	MISSED_HEARTBEATS = 4,
	WAKING_ROUNDS = 32, /* every 32nd round wakes its receivers, to calibrate clocks */
};

/* --- Encoding --- */

static uint16_t heard_ms(const struct member *m, struct mono now)
{
	uint64_t ms = mono_diff_us(m->heard_at, now) / 1000;

	if (!m->has_session || !is_set(m->heard_at) || ms >= HEARTBEAT_NEVER_HEARD)
		return HEARTBEAT_NEVER_HEARD;
	return (uint16_t)ms;
}

/* Tests whether to probe a silent neighbour. While membership differs, it may not know that it is a
 * neighbour. Voting against it would only add to the disagreement. */
static bool is_missed(const struct gossip *g, struct mono now, const struct member *m)
{
	return m->is_neighbour && m->has_session && !g->has_left &&
	       passed(later(m->heard_at, m->neighbour_since), now,
		       MISSED_HEARTBEATS * (uint64_t)g->heartbeat_us);
}

static void put_heartbeat(
	struct gossip *g, struct mono now, struct wire_writer *w, struct member *m)
{
	struct message_heartbeat b = {.incarnation = g->self->incarnation,
		.heard_ms = heard_ms(m, now),
		.stamp = (uint32_t)now.us,
		.members = member_table_hash(g),
		.records = records_hash(g->records),
		.items = items_hash(g->items)};
	uint64_t hold = mono_diff_us(m->its_stamp_at, now);

	b.flags |= suspicion_is_lagging(g, now) ? HEARTBEAT_LAGGING : 0;
	b.flags |= g->has_left ? HEARTBEAT_LEFT : 0;
	b.flags |= m->probe_due || is_missed(g, now, m) ? HEARTBEAT_PROBE : 0;
	b.flags |= m->heartbeat_may_wait ? HEARTBEAT_WAITS : 0;
	if (is_set(m->its_stamp_at) && hold < HOLD_MAX_US) {
		b.echo = m->its_stamp;
		b.hold = (uint32_t)hold;
	}
	message_put_heartbeat(w, &b);
}

static bool put_accused(struct wire_writer *w, const struct message_votes *v)
{
	if (wire_room(w) < MESSAGE_ACCUSED_BYTES + MESSAGE_VOTE_BYTES * v->n)
		return false;
	if (v->n > 0)
		message_put_votes(w, v);
	return true;
}

static bool put_own_vote(const struct gossip *g, struct wire_writer *w, const struct member *m)
{
	struct message_votes v = {.accused = m->id, .epoch = m->epoch};

	v.votes[v.n++] = (struct message_vote){.voter = g->self->id};
	return put_accused(w, &v);
}

/* Relays the votes that have not expired. */
static bool put_votes_of_others(
	const struct gossip *g, struct mono now, struct wire_writer *w, const struct member *m)
{
	struct message_votes v = {.accused = m->id, .epoch = m->epoch};

	for (size_t i = 0; i < m->n_votes; i++) {
		if (!member_vote_is_fresh(g, now, &m->votes[i]))
			continue;
		v.votes[v.n].voter = m->votes[i].voter;
		v.votes[v.n++].age_ms = (uint16_t)(mono_diff_us(m->votes[i].cast_at, now) / 1000);
	}
	return put_accused(w, &v);
}

/* Writes this node's votes first and in a fixed order, because an omitted vote counts as withdrawn.
 * Relayed votes rotate through the remaining space. */
static void put_votes(struct gossip *g, struct mono now, struct wire_writer *w)
{
	struct wire_writer part = *w;
	size_t from = g->votes_cursor++ % g->n_members;
	uint8_t *begun;

	if (wire_room(&part) > VOTES_BYTES)
		part.end = part.p + VOTES_BYTES;
	begun = message_begin(&part, MESSAGE_VOTES);
	for (size_t i = 0; i < g->n_members; i++)
		if (g->members[i]->voted && !put_own_vote(g, &part, g->members[i]))
			break;
	for (size_t i = 0; i < g->n_members; i++) {
		const struct member *m = member_after(g, from, i);

		if (m->n_votes > 0 && !put_votes_of_others(g, now, &part, m))
			break;
	}
	if (!message_end(&part, begun) || part.p == begun + MESSAGE_TLV_HEAD)
		return;
	w->p = part.p;
}

static bool put_death(struct wire_writer *w, const struct member *m)
{
	struct message_claim c;

	member_claim_of(m, &c);
	if (m->rumoured_dead && m->status == MEMBER_ALIVE) {
		c.state = CLAIM_DEAD;
		c.incarnation = m->rumoured_incarnation;
	}
	if (c.state != CLAIM_DEAD || wire_room(w) < MESSAGE_CLAIM_BYTES)
		return false;
	message_put_claim(w, &c);
	return true;
}

/* Writes the receiver's own reported death first, so that it can refute it. */
static void put_deaths(struct gossip *g, struct wire_writer *w, const struct member *to)
{
	size_t from = g->deaths_cursor % g->n_members, put;
	uint8_t *begun;

	if (wire_room(w) < MESSAGE_TLV_HEAD + MESSAGE_CLAIM_BYTES)
		return;
	begun = message_begin(w, MESSAGE_DEATHS);
	put = put_death(w, to);
	for (size_t i = 0; i < g->n_members && put < DEATHS_MAX; i++) {
		const struct member *m = member_after(g, from, i);

		if (m != to && (m->status == MEMBER_DEAD || m->rumoured_dead))
			put += put_death(w, m);
	}
	if (put == DEATHS_MAX)
		g->deaths_cursor++;
	if (put == 0)
		w->p = begun;
	else
		message_end(w, begun);
}

static void compose(struct gossip *g, struct gossip_time t, struct draft *d, struct member *m)
{
	draft_start(d);
	put_heartbeat(g, t.now, &d->w, m);
	if (!m->has_session || m->probe_due)
		handshake_put_challenge(g, t, &d->w, m, 0);
	/* An isolated node must not accuse others. */
	if (!g->isolated) {
		put_votes(g, t.now, &d->w);
		put_deaths(g, &d->w, m);
	}
	symptoms_put_source(g, t.now, &d->w, m);
	vitals_put(g, t.now, &d->w);
	membership_put_updates(g, &d->w);
	m->probe_due = false;
}

bool heartbeat_next(struct gossip *g, struct gossip_time t, struct draft *d, struct member **ret_to)
{
	for (; g->heartbeats_next < g->n_members; g->heartbeats_next++) {
		struct member *m = g->members[g->heartbeats_next];

		if (!m->heartbeat_due || m == g->self)
			continue;
		m->heartbeat_due = false;
		compose(g, t, d, m);
		*ret_to = m;
		return true;
	}
	g->heartbeats_next = 0;
	return false;
}

/* --- Scheduling --- */

/* Returns how early to send the next round. This pulls a node into phase with its neighbours, so
 * that the machines can sleep between rounds. */
static uint64_t early_us(const struct gossip *g, struct mono now)
{
	int64_t heartbeat = g->heartbeat_us, most = heartbeat / EARLY_PART, behind = 0, early;

	for (size_t i = 0; i < g->n_neighbours; i++) {
		int64_t ago = (int64_t)mono_diff_us(g->neighbours[i]->heard_at, now);

		if (ago < heartbeat)
			behind += ago < heartbeat / 2 ? ago : ago - heartbeat;
	}
	early = most / 2 + (g->n_neighbours > 0 ? behind / (int64_t)g->n_neighbours : 0);
	return (uint64_t)(early < 0 ? 0 : early > most ? most : early);
}

/* Starts a round. Urgent rounds wake their receivers. Most routine rounds do not. */
static void heartbeat_round(struct gossip *g, struct mono now)
{
	bool may_wait = g->urgent == 0 && ++g->rounds % WAKING_ROUNDS != 0;

	for (size_t i = 0; i < g->n_members; i++) {
		struct member *m = g->members[i];

		if (!m->is_neighbour)
			continue;
		m->heartbeat_may_wait = may_wait && m->has_session && !m->heartbeat_due;
		m->heartbeat_due = true;
	}
	membership_choose_updates(g);
	vitals_advance(g, now);
	g->last_heartbeat = now;
	g->urgent -= g->urgent > 0;
	g->next_heartbeat = mono_add_us(now, g->heartbeat_us - early_us(g, now));
}

/* Schedules a rate-limited heartbeat to members that must learn that they are reported dead. */
static void notify_accused(struct gossip *g, struct mono now)
{
	for (size_t i = 0; i < g->n_members; i++) {
		struct member *m = g->members[i];

		if (!m->notify_due || !passed(m->notified_at, now, g->heartbeat_us / 2))
			continue;
		m->notify_due = false;
		m->notified_at = now;
		m->heartbeat_due = true;
	}
}

/* Returns the time of the next urgent round. A node whose timers run late slows down. On overloaded
 * CPUs, urgent rounds would cause more lag, more suspicion and more urgent rounds. */
struct mono heartbeat_urgent_at(const struct gossip *g)
{
	uint64_t gap = g->heartbeat_us / URGENT_PART, backoff = URGENT_LATE_FACTOR * g->late_us;

	if (!g->urgent)
		return MONO_NEVER;
	if (gap < backoff)
		gap = backoff < g->heartbeat_us ? backoff : g->heartbeat_us;
	return mono_add_us(g->last_heartbeat, gap);
}

void heartbeat_late(struct gossip *g, uint64_t late_us)
{
	g->late_us -= g->late_us / 8;
	if (g->late_us < late_us)
		g->late_us = late_us;
}

void heartbeat_tick(struct gossip *g, struct gossip_time t)
{
	bool due = mono_reached(t.now, g->next_heartbeat);

	if (due) {
		handshake_tick(g, t);
		notify_accused(g, t.now);
	}
	if (due || mono_reached(t.now, heartbeat_urgent_at(g)))
		heartbeat_round(g, t.now);
}

/* --- Receiving --- */

/* Estimates when a packet arrived. Routine heartbeats wait in the socket until this node wakes up.
 * The clock offset from the last undelayed heartbeat reveals that wait, and keeps it out of
 * timeouts and round-trip times. */
struct mono heartbeat_arrival(
	const struct gossip *g, struct mono now, struct member *from, struct wire_reader tlvs)
{
	struct message_tlv tlv;
	struct message_heartbeat b;
	uint32_t lead, waited;

	if (!message_next(&tlvs, &tlv) || tlv.type != MESSAGE_HEARTBEAT ||
		!message_get_heartbeat(tlv.body, &b))
		return now;
	lead = (uint32_t)now.us - b.stamp;
	waited = lead - from->clock_lead;
	if (!(b.flags & HEARTBEAT_WAITS) || !from->knows_clock || waited > INT32_MAX) {
		from->clock_lead = lead;
		from->knows_clock = true;
		return now;
	}
	return (struct mono){now.us - (waited < g->heartbeat_us ? waited : g->heartbeat_us)};
}

static void update_rtt(struct member *m, const struct message_heartbeat *b)
{
	uint32_t round = (uint32_t)m->heard_at.us - b->echo - b->hold;

	m->its_stamp = b->stamp;
	m->its_stamp_at = m->heard_at;
	if ((b->echo == 0 && b->hold == 0) || round > HOLD_MAX_US)
		return;
	m->rtt_us = m->rtt_us < 0 ? round : m->rtt_us + ((int64_t)round - m->rtt_us) / 8;
}

/* Returns the repair interval per neighbour. During churn all neighbours would send the same data,
 * so the interval grows with the cluster, to about one repair per heartbeat in total. */
static uint32_t repair_wait_ms(const struct gossip *g)
{
	uint32_t heartbeats = (uint32_t)g->n_alive / REPAIR_NODES_PER_HEARTBEAT;

	return (heartbeats < 2			? 2
		       : heartbeats > 2 * RINGS ? 2 * RINGS
						: heartbeats) *
	       g->heartbeat_us / 1000;
}

static void repair_begin(struct gossip *g, struct mono now, struct member *m, struct repair *r)
{
	r->differs_since = now;
	r->wait_ms = repair_wait_ms(g);
	r->next = mono_add_ms(now, g->heartbeat_us * 3 / 2000);
	if (is_large(g))
		r->next = mono_add_ms(r->next, prng_below(&g->prng, r->wait_ms));
	else if (!passed(m->session_at, now, 4 * (uint64_t)g->heartbeat_us))
		r->next = now;
}

/* Tests whether to start a repair. The first attempt waits for updates in flight. Retries are
 * quick, because half of them fail at 20% packet loss, but back off if neither hash changes. */
static bool repair_is_due(struct gossip *g, struct mono now, struct member *m,
	enum repair_kind kind, const uint64_t hashes[2])
{
	struct repair *r = &m->repairs[kind];

	if (hashes[0] == hashes[1]) {
		*r = (struct repair){0};
		return false;
	}
	if (!is_set(r->differs_since))
		repair_begin(g, now, m, r);
	if (!mono_reached(now, r->next))
		return false;
	if (r->tried[0] != hashes[0] || r->tried[1] != hashes[1]) {
		memcpy(r->tried, hashes, sizeof(r->tried));
		r->tries = 0;
		r->wait_ms = repair_wait_ms(g);
	}
	r->next = mono_add_ms(now, r->wait_ms);
	if (r->tries < REPAIR_TRIES)
		r->tries++;
	else if (2 * r->wait_ms <= REPAIR_HEARTBEATS_MAX * g->heartbeat_us / 1000)
		r->wait_ms *= 2;
	return true;
}

/* Starts the repairs that are due. In a large cluster only neighbours repair a node, because a new
 * or revived node would be flooded otherwise. Other live senders only get the membership. */
static void compare_hashes(
	struct gossip *g, struct gossip_time t, struct member *m, const struct message_heartbeat *b)
{
	const uint64_t members[2] = {member_table_hash(g), b->members};
	const uint64_t records[2] = {records_hash(g->records), b->records};
	const uint64_t items[2] = {items_hash(g->items), b->items};
	bool left_to_others = is_large(g) && !m->is_neighbour;

	if (left_to_others && m->status == MEMBER_DEAD)
		return;
	if (repair_is_due(g, t.now, m, REPAIR_MEMBERS, members))
		summary_send(g, m);
	if (left_to_others)
		return;
	if (repair_is_due(g, t.now, m, REPAIR_RECORDS, records))
		replication_send_digest(g, m);
	if (repair_is_due(g, t.now, m, REPAIR_ITEMS, items))
		replication_send_buckets(g, m);
}

void heartbeat_input(struct gossip *g, struct gossip_time t, struct member *from, struct span body)
{
	struct message_heartbeat b;
	struct message_claim c;

	if (!message_get_heartbeat(body, &b)) {
		g->stats.refused[GOSSIP_REFUSED_MALFORMED]++;
		return;
	}
	c = (struct message_claim){.id = from->id,
		.epoch = from->epoch,
		.incarnation = b.incarnation,
		.state = b.flags & HEARTBEAT_LEFT ? CLAIM_LEFT : CLAIM_ALIVE};
	update_rtt(from, &b);
	from->its_members = b.members;
	suspicion_hears_us(g, t.now, from, &b);
	membership_apply_claim(g, t, &c, NULL, true);
	if (b.flags & HEARTBEAT_PROBE)
		from->heartbeat_due = true;
	compare_hashes(g, t, from, &b);
}

void heartbeat_votes(struct gossip *g, struct gossip_time t, struct member *from, struct span body)
{
	struct wire_reader r = wire_read(body);
	struct message_votes v;

	while (wire_left(&r) > 0 && message_get_votes(&r, &v))
		suspicion_vote(g, t.now, &v, from);
	if (r.failed)
		g->stats.refused[GOSSIP_REFUSED_MALFORMED]++;
}
