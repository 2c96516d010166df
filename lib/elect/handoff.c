/* Serializes the election state for a hot upgrade. Requests in flight are omitted because their
 * senders retry. Votes are included, or the node could vote twice in one term. */
#include "elect/private.h"

#include <stdlib.h>

enum {
	IS_SYNCED = 1,
	MAY_SERVE_ALONE = 2,
	GATEWAY_RESPONDED = 4,
	OTHER_ALIVE = 8,
	OTHER_HEARD = 16,
	VIP_HELD = 1,
	VIP_PINNED = 2,
	REPEAT_OWED = 4,
	REPEAT_LATE = 8,
	REPEAT_NEWCOMER = 16,
	REPEAT_STEP_SHIFT = 5, /* two bits */
	HEAD_BYTES = 45,
	VIP_BYTES = 71,
};

_Static_assert(
	HEAD_BYTES + ELECT_VIPS_MAX * VIP_BYTES <= ELECT_HANDOFF_MAX, "the handoff must fit");

/* The format has room only for flags, so the new process starts the waits for a repeat again. */
static unsigned repeat_flags(const struct repeat *r)
{
	return (r->is_owed ? REPEAT_OWED : 0U) | (r->late_at.us ? REPEAT_LATE : 0U) |
	       (r->is_newcomer ? REPEAT_NEWCOMER : 0U) | r->step << REPEAT_STEP_SHIFT;
}

static void put_vip(struct wire_writer *w, const struct vip *v)
{
	bool held = v->phase == PHASE_HOLDING && v->on_interface;

	wire_put_u32(w, v->key);
	wire_put_u8(w, (uint8_t)((held ? VIP_HELD : 0) | (held && v->pinned ? VIP_PINNED : 0) |
				 repeat_flags(&v->repeat)));
	wire_put_u16(w, v->priority);
	wire_put_u64(w, v->term);
	wire_put_u64(w, v->highest_term);
	wire_put_u64(w, v->owner);
	wire_put_u64(w, v->owner_term);
	wire_put_u64(w, v->last_owner);
	wire_put_mono(w, v->since);
	wire_put_u64(w, v->voted_term);
	wire_put_u64(w, v->voted_for);
}

size_t elect_export(const struct elect *e, uint8_t ret[ELECT_HANDOFF_MAX])
{
	struct wire_writer w = wire_write(ret, ELECT_HANDOFF_MAX);

	wire_put_u32(&w, e->run);
	wire_put_u32(&w, e->seq);
	wire_put_u32(&w, e->nonce);
	wire_put_u8(&w,
		(uint8_t)((e->synced ? IS_SYNCED : 0) | (e->may_serve_alone ? MAY_SERVE_ALONE : 0) |
			  (e->gateway_responded ? GATEWAY_RESPONDED : 0) |
			  (e->other_alive ? OTHER_ALIVE : 0) | (e->other_heard ? OTHER_HEARD : 0)));
	wire_put_mono(&w, e->gateway_at);
	wire_put_mono(&w, e->gateway_since);
	wire_put_mono(&w, e->other_suspected);
	wire_put_mono(&w, e->other_lost);
	for (size_t i = 0; i < e->n_vips; i++)
		put_vip(&w, &e->vips[i]);
	BUG_ON(w.failed);
	return wire_written(&w);
}

/* Returns false for a malformed entry or an unknown VIP. The caller then rolls back. */
static bool get_vip(struct elect *e, struct mono now, struct wire_reader *r, bool synced)
{
	struct vip *v = elect_vip_by_key(e, wire_u32(r));
	uint8_t flags = wire_u8(r);

	if (!v)
		return false;
	v->priority = wire_u16(r);
	v->term = wire_u64(r);
	v->highest_term = wire_u64(r);
	v->owner = wire_u64(r);
	v->owner_term = wire_u64(r);
	v->last_owner = wire_u64(r);
	v->since = wire_mono(r);
	v->voted_term = wire_u64(r);
	v->voted_for = wire_u64(r);
	v->free_since = now;
	v->repeat = (struct repeat){.is_owed = flags & REPEAT_OWED,
		.late_at.us = flags & REPEAT_LATE ? mono_add_ms(now, IN_FLIGHT_MS).us : 0,
		.since = now,
		.step = flags >> REPEAT_STEP_SHIFT & 3,
		.is_newcomer = flags & REPEAT_NEWCOMER,
		.highest_term = v->highest_term};
	if (synced && (flags & VIP_HELD)) {
		v->phase = PHASE_HOLDING;
		v->on_interface = true;
		v->pinned = flags & VIP_PINNED;
		v->owner = e->nodes[0].id;
		v->owner_term = v->term;
	}
	return !r->failed && v->highest_term <= ELECT_TERM_MAX && v->term <= v->highest_term &&
	       v->voted_term <= v->highest_term && v->owner_term <= ELECT_TERM_MAX;
}

static bool get_all(struct elect *e, struct mono now, struct wire_reader *r)
{
	uint8_t flags;

	e->run = wire_u32(r);
	e->seq = wire_u32(r);
	e->nonce = wire_u32(r);
	flags = wire_u8(r);
	e->synced = flags & IS_SYNCED;
	e->may_serve_alone = e->may_serve_alone || (flags & MAY_SERVE_ALONE);
	e->gateway_responded = flags & GATEWAY_RESPONDED;
	e->other_alive = flags & OTHER_ALIVE;
	e->other_heard = flags & OTHER_HEARD;
	e->gateway_at = wire_mono(r);
	e->gateway_since = wire_mono(r);
	e->other_suspected = wire_mono(r);
	e->other_lost = wire_mono(r);
	while (!r->failed && wire_left(r) > 0)
		if (!get_vip(e, now, r, e->synced))
			return false;
	return !r->failed;
}

bool elect_import(struct elect *e, struct mono now, struct span exported)
{
	struct wire_reader r = wire_read(exported);
	struct elect *before = malloc(sizeof(*before));
	bool ok;

	if (!before)
		return false;
	*before = *e;
	ok = get_all(e, now, &r);
	if (!ok)
		*e = *before;
	free(before);
	return ok;
}
