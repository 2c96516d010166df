/* Sends each changed record to the peers until they reply, and stores the records that they send. */
#include "mirror/replica_internal.h"

enum {
	WINDOW = 64, /* records in flight; the replies pace the sender */
	REPEAT_MS = 50,
};

/* --- peers --- */

static int index_of(const struct replica *r, uint64_t id)
{
	for (int i = 0; i < REPLICA_PEERS_MAX; i++)
		if (r->peers[i].id == id)
			return i;
	return -1;
}

static uint32_t with(uint32_t mask, uint32_t bit, bool is_set)
{
	return is_set ? mask | bit : mask & ~bit;
}

/* When the VIP leaves, a worker resets each connection that is not marked as replicated. The copy
 * of an unreachable peer therefore still counts, because that peer may be forwarding the
 * connection. So does a copy that a peer is presumed to have from the former owner. */
void record_set_confirmed(struct replica *r, struct record *rec, uint32_t confirmed)
{
	rec->confirmed = confirmed & r->takers;
	if (rec->slot)
		MIRROR_STORE(rec->slot->is_replicated,
			(rec->confirmed | rec->presumed) &&
				rec->refusal != MIRROR_REFUSAL_BEHIND_OWNER);
}

static void set_copy(struct replica *r, struct record *rec, uint32_t peers, bool exists)
{
	rec->presumed &= ~peers;
	record_set_confirmed(r, rec, with(rec->confirmed, peers, exists));
}

/* Returns the peers that need this node's version of a record. */
static uint32_t audience(const struct replica *r, const struct record *rec)
{
	if (rec->role == RECORD_ENDED)
		return rec->holders & r->takers;
	if (rec->role == RECORD_ORPHAN)
		return rec->started & r->takers;
	if (rec->role == RECORD_COPY || rec->is_over)
		return 0;
	return r->hooks->place(r->arg, rec->slot) == REPLICA_LOCAL ? 0 : r->takers;
}

bool replica_set_peer(struct replica *r, const struct replica_peer *peer)
{
	int known = index_of(r, peer->id), i = known >= 0 ? known : index_of(r, 0);
	bool has_restarted;
	uint32_t bit;

	if (i < 0)
		return false;
	bit = UINT32_C(1) << i;
	r->tableless = with(r->tableless, bit, peer->lacks_table);
	has_restarted = r->peers[i].epoch != peer->epoch;
	if (!has_restarted && r->peers[i].is_live == peer->is_live &&
		r->peers[i].takes_copies == peer->takes_copies)
		return true;
	r->peers[i] = peer->epoch ? *peer : (struct replica_peer){0};
	r->live = with(r->live, bit, r->peers[i].is_live);
	r->takers = with(r->takers, bit, r->peers[i].takes_copies);
	r->deleted_seq[i] = has_restarted ? 0 : r->deleted_seq[i];
	r->pass_at.us = 0;
	list_for_each (it, &r->all) {
		struct record *rec = container_of(it, struct record, in_all);

		/* A peer that has just started may take the VIP, although the owner could not send
		 * it the record. This node therefore passes its copy on once the owner is gone. */
		if (has_restarted && (rec->role == RECORD_COPY || rec->role == RECORD_ORPHAN))
			rec->started |= bit;
		if (rec->role == RECORD_COPY && rec->started &&
			((has_restarted && rec->origin == bit) || !(rec->origin & r->live))) {
			rec->role = RECORD_ORPHAN;
			record_set_pending(r, rec, audience(r, rec));
		}
		/* The peer stays a holder: its new process may have had an update before this call. */
		if (has_restarted || !r->peers[i].takes_copies)
			set_copy(r, rec, bit, false);
		record_set_pending(r, rec, with(rec->pending, bit, audience(r, rec) & bit));
	}
	return true;
}

void replica_abandon(struct replica *r, const uint8_t ip[16], uint64_t heir)
{
	int i = heir ? index_of(r, heir) : -1;
	uint32_t bit = i < 0 ? 0 : UINT32_C(1) << i;

	list_for_each (it, &r->all) {
		struct record *rec = container_of(it, struct record, in_all);

		if (rec->role != RECORD_OWNED || ((rec->confirmed | rec->pending) & bit))
			continue;
		for (unsigned side = 0; side < MIRROR_SIDES; side++)
			if (memcmp(rec->slot->end[side].tuple.local, ip, 16) == 0)
				set_copy(r, rec, UINT32_MAX, false);
	}
}

/* --- sending --- */

void record_set_pending(struct replica *r, struct record *rec, uint32_t pending)
{
	bool is_queued = rec->sent_at.us == 0 && !list_is_empty(&rec->in_output);

	rec->pending = pending;
	if (is_queued && (pending & r->live))
		return; /* keeps its turn */
	r->n_in_flight -= rec->sent_at.us != 0;
	rec->sent_at.us = 0;
	list_del(&rec->in_output);
	if (pending & r->live)
		list_add_tail(&r->queued, &rec->in_output);
}

void record_changed(struct replica *r, struct mono now, struct record *rec)
{
	rec->changed_at = now;
	rec->changed_seq = r->seq;
	record_set_pending(r, rec, audience(r, rec));
}

/* Leaves out the members that are meaningful on this host only, which a worker may be writing. */
static struct mirror_slot shared_part(const struct mirror_slot *s)
{
	struct mirror_slot part = {.has_timestamps = s->has_timestamps};

	for (unsigned side = 0; side < MIRROR_SIDES; side++)
		memcpy(&part.end[side], &s->end[side], offsetof(struct mirror_end, is_heard));
	return part;
}

struct mirror_message record_message(const struct record *rec, struct mono now)
{
	if (rec->role == RECORD_ENDED)
		return (struct mirror_message){
			.type = MIRROR_DELETE, .id = rec->id, .is_over = rec->is_over};
	return (struct mirror_message){.type = MIRROR_UPDATE,
		.id = rec->id,
		.slot = shared_part(rec->slot),
		.is_released = rec->role == RECORD_RELEASED || rec->role == RECORD_ORPHAN,
		.age_ms = (uint64_t)((int64_t)(now.us / 1000) - rec->began_ms),
		.counted = {rec->counted[0], rec->counted[1]},
		.details = span_of(rec->details, rec->n_details)};
}

static void send_to(struct replica *r, uint32_t peers, const struct mirror_message *m)
{
	uint8_t bytes[MIRROR_MESSAGE_MAX];
	size_t n = mirror_message_encode(m, bytes);

	for (; peers; peers &= peers - 1)
		r->hooks->send(r->arg, r->peers[__builtin_ctz(peers)].id, span_of(bytes, n));
}

/* The repeated sequence number makes it a second reply to the last update. */
void record_withdraw(struct replica *r, const struct record *rec)
{
	send_to(r, rec->origin & r->live,
		&(struct mirror_message){.type = MIRROR_REFUSE,
			.seq = rec->update_seq,
			.id = rec->id,
			.refusal = rec->refusal});
}

static struct record *first_of(const struct list *output)
{
	return list_is_empty(output) ? NULL : container_of(output->next, struct record, in_output);
}

struct mono replica_send(struct replica *r, struct mono now)
{
	struct record *rec;

	while ((rec = first_of(&r->in_flight)) &&
		mono_reached(now, mono_add_ms(rec->sent_at, REPEAT_MS)))
		record_set_pending(r, rec, rec->pending);
	while (r->n_in_flight < WINDOW && (rec = first_of(&r->queued))) {
		struct mirror_message m = record_message(rec, now);

		m.seq = r->seq++;
		send_to(r, rec->pending & r->live, &m);
		rec->holders |= rec->pending & r->live;
		rec->sent_at = now;
		list_del(&rec->in_output);
		list_add_tail(&r->in_flight, &rec->in_output);
		r->n_in_flight++;
	}
	rec = first_of(&r->in_flight);
	return rec ? mono_add_ms(rec->sent_at, REPEAT_MS) : MONO_NEVER;
}

bool replica_is_settled(const struct replica *r)
{
	return list_is_empty(&r->queued) && list_is_empty(&r->in_flight);
}

/* --- receiving --- */

/* Returns a new slot for the update, or NULL. If an older connection has one of its tuples, that
 * connection has ended, so its slot is removed unless a worker still manages it. */
static struct mirror_slot *install(struct replica *r, const struct mirror_message *m)
{
	for (unsigned side = 0; side < MIRROR_SIDES; side++) {
		struct mirror_slot *s = r->hooks->find(r->arg, &m->slot.end[side].tuple);
		struct record *old = s ? record_find(r, mirror_id(s)) : NULL;

		if (old && old->role == RECORD_ENDED)
			record_remove_slot(r, old);
		else if (old && old->role != RECORD_OWNED)
			record_free(r, old);
	}
	return r->hooks->add(r->arg, &m->slot);
}

/* Stores the progress that the sender saw, unless this node has forwarded later packets. */
static void merge(struct mirror_slot *s, const struct mirror_slot *from)
{
	bool is_stale =
		from->end[0].acked < s->end[0].acked || from->end[1].acked < s->end[1].acked;

	for (unsigned side = 0; side < MIRROR_SIDES; side++) {
		const struct mirror_end *theirs = &from->end[side];
		struct mirror_end *e = &s->end[side];

		if (theirs->acked > e->acked)
			MIRROR_STORE(e->acked, theirs->acked);
		if (!is_stale) {
			MIRROR_STORE(e->seq_end, theirs->seq_end);
			MIRROR_STORE(e->tsval, theirs->tsval);
			MIRROR_STORE(e->window, theirs->window);
		}
		if (theirs->sent_fin && !e->sent_fin) {
			MIRROR_STORE(e->fin_end, theirs->fin_end);
			MIRROR_STORE(e->sent_fin, theirs->sent_fin);
		}
		if (theirs->has_closed && !e->has_closed)
			MIRROR_STORE(e->has_closed, theirs->has_closed);
	}
}

static void store_copy(
	struct record *rec, struct mono now, uint32_t origin, const struct mirror_message *m)
{
	rec->role = m->is_released ? RECORD_ORPHAN : RECORD_COPY;
	rec->origin = origin;
	rec->update_seq = m->seq;
	rec->started &= ~origin;
	rec->is_withdrawn = false;
	rec->changed_at = now;
	for (unsigned side = 0; side < MIRROR_SIDES; side++)
		if (m->counted[side] > rec->counted[side])
			rec->counted[side] = m->counted[side];
}

/* Returns whether this node now has the connection, and sets m->refusal if it cannot carry it. Such
 * a copy is kept, because the cause may end before a takeover. */
static bool on_update(struct replica *r, struct mono now, uint32_t bit, struct mirror_message *m)
{
	struct record *rec = record_find(r, m->id);

	if (rec && rec->role == RECORD_ENDED)
		return false;
	if (!rec) {
		/* A released connection may have ended while its sender was cut off. */
		if ((m->is_released && (r->outdated & bit)) ||
			r->hooks->place(r->arg, &m->slot) == REPLICA_LOCAL)
			return false;
		rec = record_new(r, now, m);
		if (!rec)
			return false;
		rec->slot = install(r, m);
		if (!rec->slot) {
			record_free(r, rec);
			return false;
		}
	}
	merge(rec->slot, &m->slot);
	record_set_confirmed(r, rec, rec->confirmed | bit);
	if (rec->role == RECORD_OWNED)
		return true;
	if (rec->role != RECORD_COPY || rec->refusal != MIRROR_REFUSAL_NONE)
		rec->refusal = (uint8_t)r->hooks->check(r->arg, rec->slot, false);
	m->refusal = rec->refusal;
	store_copy(rec, now, bit, m);
	record_set_pending(r, rec, audience(r, rec));
	record_visit(r, now, rec);
	return true;
}

/* With two owners, the other one may have timed out a connection whose packets come here. Its
 * deletion then holds only if the client and the server ended the connection. */
static void on_delete(struct replica *r, struct mono now, struct record *rec, bool is_over)
{
	if (rec->role == RECORD_OWNED && is_over) {
		rec->is_over = true;
		record_set_pending(r, rec, 0);
		mirror_set_state(rec->slot, MIRROR_ENDED); /* the worker releases it */
	} else if (rec->role == RECORD_OWNED) {
		record_changed(r, now, rec);
	} else if (rec->role != RECORD_ENDED) {
		record_free(r, rec);
	}
}

static void on_reply(
	struct replica *r, uint32_t bit, struct record *rec, const struct mirror_message *m)
{
	bool is_current = m->seq >= rec->changed_seq;

	if (is_current || m->type == MIRROR_CONFIRM)
		set_copy(r, rec, bit, m->type == MIRROR_CONFIRM);
	if (is_current && m->type == MIRROR_REFUSE)
		rec->peer_refusal = (uint8_t)m->refusal;
	if (is_current) {
		rec->pending &= ~bit;
		rec->started &= ~bit;
	}
	if (!(rec->pending & r->live))
		record_set_pending(r, rec, rec->pending);
}

void replica_on_message(struct replica *r, struct mono now, uint64_t from, struct span bytes)
{
	int i = index_of(r, from);
	struct mirror_message m;
	struct record *rec;
	bool is_stored = false;
	uint32_t bit;

	if (i < 0 || !mirror_message_decode(bytes, &m))
		return;
	bit = UINT32_C(1) << i;
	rec = record_find(r, m.id);
	if (m.type == MIRROR_UPDATE) {
		/* The connection's deletion may have overtaken this update, which would then leave
		 * a copy behind. Otherwise the sender repeats the update with a higher number. */
		if (!rec && m.seq < r->deleted_seq[i])
			return;
		/* This node has already logged the connection. It replies with the deletion,
		 * because a refusal would make the sender reset the connection and log it again. */
		if (rec && rec->role == RECORD_ENDED && rec->is_over)
			return record_set_pending(r, rec, rec->pending | bit);
		r->outdated &= m.is_released ? UINT32_MAX : ~bit;
		is_stored = on_update(r, now, bit, &m) && m.refusal == MIRROR_REFUSAL_NONE;
	} else if (m.type == MIRROR_DELETE) {
		r->deleted_seq[i] = m.seq > r->deleted_seq[i] ? m.seq : r->deleted_seq[i];
		r->outdated |= ~bit;
		if (rec)
			on_delete(r, now, rec, m.is_over);
	} else {
		if (rec)
			on_reply(r, bit, rec, &m);
		return;
	}
	m.type = is_stored ? MIRROR_CONFIRM : MIRROR_REFUSE;
	send_to(r, bit, &m);
}

/* --- hot upgrade --- */

void replica_save(struct replica *r, struct mono now,
	void (*put)(void *arg, uint64_t origin, struct span message), void *arg)
{
	list_for_each (it, &r->all) {
		struct record *rec = container_of(it, struct record, in_all);
		struct mirror_message m = record_message(rec, now);
		bool is_copy = rec->role == RECORD_COPY || rec->role == RECORD_ORPHAN;
		uint8_t bytes[MIRROR_MESSAGE_MAX];

		if (rec->role == RECORD_ENDED)
			record_remove_slot(r, rec);
		if (rec->slot || rec->pending)
			put(arg, is_copy ? r->peers[__builtin_ctz(rec->origin)].id : 0,
				span_of(bytes, mirror_message_encode(&m, bytes)));
	}
}

void replica_restore(struct replica *r, struct mono now, uint64_t origin, struct span message)
{
	int i = origin ? index_of(r, origin) : -1;
	struct mirror_message m;
	struct record *rec;

	if (!mirror_message_decode(message, &m) || record_find(r, m.id))
		return;
	rec = record_new(r, now, &m);
	if (!rec)
		return;
	if (m.type == MIRROR_UPDATE)
		rec->slot = r->hooks->find(r->arg, &m.slot.end[MIRROR_CLIENT].tuple);
	if (rec->slot)
		store_copy(rec, now, i < 0 ? 0 : UINT32_C(1) << i, &m);
	if (rec->slot && i < 0)
		rec->role = RECORD_RELEASED;
	if (rec->slot && rec->slot->is_replicated)
		rec->confirmed = i < 0 ? 0 : rec->origin & r->takers;
	rec->holders = rec->slot ? 0 : r->takers;
	rec->update_seq = UINT64_MAX; /* unknown, and this makes a withdrawal count */
	r->needs_recheck = true;
	record_changed(r, now, rec);
}
