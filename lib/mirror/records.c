/* The life cycle of a record. A periodic scan of all records runs every due step, so no event can be missed. */
#include "mirror/replica_internal.h"

#include "base/sparse.h"

#include <stdlib.h>

enum {
	PASS_MS = 250,
	PASS_BUDGET = 2048,	/* records per call */
	TABLE_COST = 16,	/* the cost of a record that needs system calls */
	LINGER_MS = 3000,	/* for retransmitted FINs */
	RELEASE_WAIT_MS = 2000, /* for a live previous owner to send its final byte counts */
	SLOW_REFRESH_MS = 5000, /* after little traffic or a refusal */
	MOVE_MS = 3000,		/* until a VIP is surely on or off this node */
	REFRESH_BYTES = 1 << 20,
	RECHECK_PAUSE_MS = 1, /* per copy, so that frequent route changes cost little CPU */
};

static const uint16_t reset_after_ms[] = {50, 250, 1000};

/* --- storage --- */

struct replica *replica_new(
	uint32_t capacity, struct mono now, const struct replica_hooks *hooks, void *arg)
{
	struct replica *r = calloc(1, sizeof(*r));

	if (!r)
		return NULL;
	/* Starting from the clock keeps sequence numbers growing across a hot upgrade. */
	*r = (struct replica){.hooks = hooks, .arg = arg, .cursor = &r->all, .seq = now.us};
	list_init(&r->all);
	list_init(&r->queued);
	list_init(&r->in_flight);
	r->n_buckets = capacity / 2 + 1;
	r->buckets = sparse_new(r->n_buckets, sizeof(struct record *));
	if (r->buckets)
		return r;
	free(r);
	return NULL;
}

void replica_free(struct replica *r)
{
	if (!r)
		return;
	list_for_each_safe (it, &r->all)
		free(container_of(it, struct record, in_all));
	free(r->buckets);
	free(r);
}

static struct record **link_to(const struct replica *r, uint64_t id)
{
	struct record **link = &r->buckets[id % r->n_buckets];

	while (*link && (*link)->id != id)
		link = &(*link)->next_in_bucket;
	return link;
}

struct record *record_find(const struct replica *r, uint64_t id)
{
	return *link_to(r, id);
}

struct record *record_new(struct replica *r, struct mono now, const struct mirror_message *m)
{
	struct record *rec = malloc(sizeof(*rec) + m->details.n);

	if (!rec)
		return NULL;
	*rec = (struct record){.id = m->id,
		.role = RECORD_ENDED,
		.began_ms = (int64_t)(now.us / 1000) - (int64_t)m->age_ms,
		.changed_at = now,
		.is_over = m->is_over,
		.n_details = (uint16_t)m->details.n};
	if (m->details.n > 0)
		memcpy(rec->details, m->details.p, m->details.n);
	list_init(&rec->in_output);
	list_add_tail(&r->all, &rec->in_all);
	*link_to(r, m->id) = rec;
	return rec;
}

void record_remove_slot(struct replica *r, struct record *rec)
{
	if (rec->slot)
		r->hooks->remove(r->arg, rec->slot);
	rec->slot = NULL;
}

void record_free(struct replica *r, struct record *rec)
{
	record_remove_slot(r, rec);
	record_set_pending(r, rec, 0);
	if (r->cursor == &rec->in_all)
		r->cursor = rec->in_all.next;
	list_del(&rec->in_all);
	*link_to(r, rec->id) = rec->next_in_bucket;
	free(rec);
}

/* --- events of this node --- */

static uint8_t fins_of(const struct mirror_slot *s)
{
	const struct mirror_end *a = &s->end[0], *b = &s->end[1];

	return (uint8_t)(a->sent_fin + a->has_closed + b->sent_fin + b->has_closed);
}

/* Records that a worker of this node manages the connection, and sends its state to the peers. */
static void own(struct replica *r, struct mono now, struct record *rec)
{
	if (rec->role != RECORD_OWNED) {
		rec->refusal = (uint8_t)r->hooks->check(r->arg, rec->slot, true);
		record_set_confirmed(r, rec, rec->confirmed);
	}
	rec->role = RECORD_OWNED;
	rec->fins = fins_of(rec->slot);
	for (unsigned side = 0; side < MIRROR_SIDES; side++)
		rec->counted[side] = mirror_bytes(rec->slot, side);
	record_changed(r, now, rec);
}

bool replica_on_joined(
	struct replica *r, struct mono now, struct mirror_slot *s, const struct mirror_message *m)
{
	struct record *rec = record_find(r, m->id) ? NULL : record_new(r, now, m);

	if (!rec)
		return false;
	rec->slot = s;
	own(r, now, rec);
	return true;
}

/* Gives a new role to the record of a slot that a worker no longer manages. If the slot has no
 * record, removes it and returns NULL. */
static struct record *take_back(struct replica *r, struct mirror_slot *s, enum record_role role)
{
	struct record *rec = record_find(r, mirror_id(s));

	if (rec && rec->slot == s) {
		rec->role = (uint8_t)role;
		return rec;
	}
	r->hooks->remove(r->arg, s);
	return NULL;
}

void replica_on_ended(struct replica *r, struct mono now, struct mirror_slot *s)
{
	struct record *rec = take_back(r, s, RECORD_ENDED);

	if (!rec)
		return;
	rec->is_over |= mirror_is_over(s);
	record_changed(r, now, rec);
	record_visit(r, now, rec);
}

void replica_on_released(struct replica *r, struct mono now, struct mirror_slot *s,
	const uint64_t counted[MIRROR_SIDES])
{
	struct record *rec;

	if (mirror_state_of(s) == MIRROR_ENDED)
		return replica_on_ended(r, now, s);
	rec = take_back(r, s, RECORD_RELEASED);
	if (!rec)
		return;
	r->moved_at = now;
	memcpy(rec->counted, counted, sizeof(rec->counted));
	record_changed(r, now, rec);
}

void replica_on_taking(struct replica *r, struct mono now, const uint8_t ip[16], uint32_t ifindex)
{
	r->moved_at = now;
	list_for_each (it, &r->all) {
		struct mirror_slot *s = container_of(it, struct record, in_all)->slot;

		/* The packet path ignores a slot without an interface. The VIP's interface serves
		 * until the route is known, but must not replace one that a worker is storing. */
		for (unsigned side = 0; s && side < MIRROR_SIDES; side++)
			if (memcmp(s->end[side].tuple.local, ip, 16) == 0)
				__atomic_compare_exchange_n(&s->end[side].ifindex, &(uint32_t){0},
					ifindex, false, __ATOMIC_RELAXED, __ATOMIC_RELAXED);
	}
}

void replica_on_taken(struct replica *r, struct mono now)
{
	r->taken_at = r->pass_at = now;
}

void replica_recheck(struct replica *r)
{
	r->needs_recheck = true;
}

/* --- the periodic scan of the records --- */

static bool has_lasted(struct mono now, struct mono since, uint64_t ms)
{
	return mono_reached(now, mono_add_ms(since, ms));
}

static void visit_owned(struct replica *r, struct mono now, struct record *rec)
{
	uint64_t bytes = mirror_bytes(rec->slot, 0) + mirror_bytes(rec->slot, 1) - rec->counted[0] -
			 rec->counted[1];
	bool is_missing = r->live & r->takers & ~rec->confirmed;

	if (bytes >= REFRESH_BYTES || fins_of(rec->slot) != rec->fins ||
		has_lasted(now, rec->changed_at,
			bytes > 0 || is_missing ? SLOW_REFRESH_MS : REPLICA_REFRESH_MS))
		own(r, now, rec);
}

/* Repeats the RSTs, since the first ones may have missed data in flight, and removes the slot. */
static bool visit_ended(struct replica *r, struct mono now, struct record *rec)
{
	enum { ROUNDS = sizeof(reset_after_ms) / sizeof(reset_after_ms[0]) };
	const struct mirror_slot *s = rec->slot;
	bool is_reset = s && mirror_state_of(s) == MIRROR_RESET, is_due;

	if (!s) {
		if (!rec->pending || has_lasted(now, rec->changed_at, REPLICA_EXPIRE_MS))
			record_free(r, rec);
		return false;
	}
	is_due = has_lasted(
		now, rec->changed_at, is_reset ? reset_after_ms[rec->resets] : LINGER_MS);
	if (is_reset && rec->resets == 0)
		r->pass_at = mono_min(r->pass_at, mono_add_ms(now, reset_after_ms[0]));
	if (s->end[MIRROR_CLIENT].is_reused || s->end[MIRROR_SERVER].is_reused) {
		record_remove_slot(r, rec);
		return true;
	}
	if (is_due && is_reset)
		r->hooks->probe(r->arg, s);
	if (is_due && (!is_reset || ++rec->resets == ROUNDS))
		record_remove_slot(r, rec);
	return is_due;
}

/* Keeps the record of a connection that this node must not adopt, until it expires. */
static bool visit_standby(struct replica *r, struct mono now, struct record *rec)
{
	/* This node may be a router on the way to the VIP, and only a slot without routes lets
	 * packets pass. The delay keeps what replica_on_taking() has set for a VIP that is
	 * arriving. */
	if (rec->role == RECORD_COPY && has_lasted(now, r->moved_at, MOVE_MS)) {
		for (unsigned side = 0; side < MIRROR_SIDES; side++) {
			rec->slot->end[side].hop = MIRROR_HOP_UNKNOWN;
			rec->slot->end[side].ifindex = 0;
		}
	}
	if (has_lasted(now, rec->changed_at, REPLICA_EXPIRE_MS)) {
		record_free(r, rec);
		return true;
	}
	if (rec->role != RECORD_COPY)
		return false;
	/* A refused copy needs no check here, because its owner sends it again by itself. */
	if (r->is_rechecking && rec->refusal == MIRROR_REFUSAL_NONE) {
		rec->refusal = (uint8_t)r->hooks->check(r->arg, rec->slot, false);
		rec->is_withdrawn = rec->refusal != MIRROR_REFUSAL_NONE;
		r->recheck_at = mono_add_ms(r->recheck_at, RECHECK_PAUSE_MS);
	}
	/* A withdrawal can be lost, so it is repeated until the owner's next update arrives. */
	if (rec->is_withdrawn)
		record_withdraw(r, rec);
	return r->is_rechecking || rec->is_withdrawn;
}

/* Adopts a connection whose address is on this node, and that no worker here manages. */
static void adopt(struct replica *r, struct mono now, struct record *rec)
{
	struct mirror_slot *s = rec->slot;
	struct mirror_message m = record_message(rec, now);
	/* A live previous owner gets time to release the connection. Two workers must not manage
	 * it, or both would count and log it. */
	bool awaits_release = rec->role == RECORD_COPY && (rec->origin & r->live) &&
			      !(has_lasted(now, r->taken_at, RELEASE_WAIT_MS) &&
				      has_lasted(now, rec->changed_at, RELEASE_WAIT_MS));

	if (!awaits_release && r->hooks->adopt(r->arg, s, &m)) {
		/* The peers may have the previous owner's copy. If this node loses the VIP before
		 * they have replied, it must not reset a connection that one of them continues. */
		if (rec->role != RECORD_RELEASED)
			rec->presumed = r->takers;
		own(r, now, rec);
		/* They also need the deletion later, even if no update ever reaches them. */
		rec->holders |= rec->pending;
	} else if (s->end[MIRROR_CLIENT].hop == MIRROR_HOP_UNKNOWN ||
		   s->end[MIRROR_SERVER].hop == MIRROR_HOP_UNKNOWN) {
		/* The slot forwards packets until it is adopted. A probe looks up its routes. */
		r->hooks->probe(r->arg, s);
	}
}

bool record_visit(struct replica *r, struct mono now, struct record *rec)
{
	enum replica_place place;

	if (rec->role == RECORD_ENDED)
		return visit_ended(r, now, rec);
	if (rec->role == RECORD_OWNED) {
		visit_owned(r, now, rec);
		return false;
	}
	/* A connection without VIPs cannot move. This node adopts it only if it has released the
	 * connection itself, as in a hot upgrade. */
	place = r->hooks->place(r->arg, rec->slot);
	if (place == REPLICA_ELSEWHERE || (place == REPLICA_LOCAL && rec->role != RECORD_RELEASED))
		return visit_standby(r, now, rec);
	adopt(r, now, rec);
	return true;
}

struct mono replica_run(struct replica *r, struct mono now)
{
	struct mono repeat_at;

	if (r->cursor == &r->all && mono_reached(now, r->pass_at)) {
		r->cursor = r->all.next;
		r->pass_at = mono_add_ms(now, PASS_MS);
		r->is_rechecking = r->needs_recheck && mono_reached(now, r->recheck_at);
		if (r->is_rechecking) {
			r->needs_recheck = false;
			r->recheck_at = now;
		}
	}
	for (int budget = PASS_BUDGET; budget > 0 && r->cursor != &r->all;) {
		struct record *rec = container_of(r->cursor, struct record, in_all);

		r->cursor = r->cursor->next;
		budget -= record_visit(r, now, rec) ? TABLE_COST : 1;
	}
	repeat_at = replica_send(r, now);
	if (r->cursor != &r->all)
		return now;
	r->is_rechecking = false;
	return list_is_empty(&r->all) ? repeat_at : mono_min(repeat_at, r->pass_at);
}

struct replica_counts replica_count(const struct replica *r)
{
	uint32_t heirs = r->live & (r->takers | r->tableless);
	struct replica_counts n = {0};

	list_for_each (it, &r->all) {
		const struct record *rec = container_of(it, struct record, in_all);
		uint32_t refusing =
			rec->holders & r->live & r->takers & ~(rec->confirmed | rec->pending);

		n.copies += rec->role != RECORD_OWNED && rec->role != RECORD_ENDED;
		if (rec->role != RECORD_OWNED)
			continue;
		n.owned++;
		n.unmovable += rec->refusal != MIRROR_REFUSAL_NONE;
		n.confirmed += rec->refusal == MIRROR_REFUSAL_NONE && heirs != 0 &&
			       (heirs & ~rec->confirmed) == 0;
		n.refused += refusing != 0;
		if (!refusing)
			continue;
		n.refused_by = r->peers[__builtin_ctz(refusing)].id;
		n.refusal = rec->peer_refusal;
	}
	return n;
}
