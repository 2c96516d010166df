/* Moves a VIP without downtime. The owner waits for requests in flight and sends OFFER(term), the
 * target adds and announces the VIP and sends ACCEPT, and the old owner removes the VIP. The offer
 * is repeated until it is answered or times out. If messages are lost, the higher term decides. */
#include "elect/private.h"

enum {
	FIRST_WAIT_MS = 10,
	WAIT_MAX_MS = 80,
	WARMUP_MS = 5000, /* time for a node to learn which servers it reaches */
	FLAG_PIN = 1,
	REASON_MAX = ELECT_REMOVED
};

static void begin_offer(struct elect *e, struct mono now, struct vip *v, uint64_t to, bool pin)
{
	uint64_t term = v->highest_term + 1;

	elect_vote(v, term, to);
	v->offer = (struct offer){
		.to = to,
		.term = term,
		.wait_ms = FIRST_WAIT_MS,
		.drain_until = e->stopping ? e->stop_drain_until : mono_add_ms(now, e->drain_ms),
		.next = now,
		.end = MONO_NEVER,
		.pin = pin,
	};
}

static bool is_draining(struct elect *e, struct mono now, struct mono until)
{
	return e->drain_ms > 0 && elect_is_future(e, now, until);
}

/* --- Outcome --- */

static void finish_move(struct vip *v, bool ok, enum elect_result reason)
{
	if (v->request_to == 0)
		return;
	v->moved_due = true;
	v->moved_ok = ok;
	v->moved_to = v->request_to;
	v->moved_text = ok ? "moved" : elect_result_string(reason);
	v->request_to = 0;
	v->request_due = false;
}

static void refuse(
	struct vip *v, uint64_t to, uint64_t term, bool of_move, enum elect_result reason)
{
	v->refusal = (struct refusal){to, term, of_move, (uint8_t)reason};
}

/* Abandons the handover offer. This node keeps the VIP. */
static void fail_offer(struct elect *e, struct mono now, struct vip *v, enum elect_result reason)
{
	const struct node *to = elect_find(e, v->offer.to);

	if (to)
		v->tried[to - e->nodes] = 1;
	if (v->move_to != 0 && v->move_requester != 0)
		refuse(v, v->move_requester, 0, true, reason);
	else if (v->move_to != 0)
		finish_move(v, false, reason);
	else {
		v->backoff_ms = v->backoff_ms ? v->backoff_ms * 2 : 1000;
		if (v->backoff_ms > BACKOFF_MAX_MS)
			v->backoff_ms = BACKOFF_MAX_MS;
		v->backoff_until = mono_add_ms(now, v->backoff_ms);
	}
	elect_end_offer(v);
}

/* --- Choosing the target --- */

/* Tests whether a node's configuration matches this node's or that of most live balancers. A
 * preferred node with a deviating configuration does not preempt. */
static bool has_common_digest(const struct elect *e, const struct node *n)
{
	const struct node *self = &e->nodes[0];
	unsigned all = 0, same = 0;

	if (!n->has_digest || !self->has_digest || n->digest == self->digest)
		return true;
	for (size_t i = 0; i < e->n_nodes; i++) {
		const struct node *o = &e->nodes[i];

		if (!o->has_digest || (i > 0 && (!elect_is_heard(e, o) || !o->balancer)))
			continue;
		all++;
		same += o->digest == n->digest;
	}
	return same * 2 > all;
}

static bool has_lasted(struct elect *e, struct mono now, struct mono since, uint32_t ms)
{
	return !elect_is_future(e, now, mono_add_ms(since, ms));
}

/* A node that has just started may not know yet that it cannot serve. That does not matter if one
 * of the lines above decides. */
static bool is_known_to_be_fitter(struct elect *e, struct mono now, const struct node *n)
{
	struct elect_comparison c = elect_compare_nodes(n, elect_self(e));

	return c.loser == elect_self(e)->id &&
	       (c.line < ELECT_LINE_SERVING || has_lasted(e, now, n->ready_since, WARMUP_MS));
}

/* Returns the best target. During a stop, any ready node that has not been tried qualifies.
 * Otherwise the target must be fitter than this node. */
static struct node *find_best(struct elect *e, struct mono now, struct vip *v, bool stopping)
{
	struct node *best = NULL;

	for (size_t i = 1; i < e->n_nodes; i++) {
		struct node *n = &e->nodes[i];

		if (!elect_can_take(e, v, n) ||
			(stopping ? v->tried[i] != 0 : !is_known_to_be_fitter(e, now, n)))
			continue;
		if (!best || elect_is_better(e, v, n, best))
			best = n;
	}
	return best;
}

/* Tests whether the preferred node `n` should get the VIP back. Each defect restarts the delay. */
static bool may_preempt(struct elect *e, struct mono now, const struct vip *v, const struct node *n)
{
	if (v->pinned || v->c.preempt_ms == ELECT_PREEMPT_OFF || !n->was_fit)
		return false;
	if (!elect_can_take(e, v, n) || !has_common_digest(e, n))
		return false;
	return n->priority >= elect_self(e)->priority &&
	       has_lasted(e, now, n->fit_since, v->c.preempt_ms);
}

/* Returns the preferred node if it is due, or else a fitter node. */
static struct node *find_successor(struct elect *e, struct mono now, struct vip *v)
{
	const struct node *self = elect_self(e);
	struct node *preferred = elect_find(e, v->c.prefer);

	if (preferred && preferred != self && may_preempt(e, now, v, preferred))
		return preferred;
	return elect_defects_of(self) != 0 ? find_best(e, now, v, false) : NULL;
}

/* Offers a VIP to the node to which its group's leader is going. If the leader is already on
 * another node, it may be about to arrive here, so this waits. That node must also have the same
 * configuration, or it might hand the VIP back for ever. */
static void follow_leader(struct elect *e, struct mono now, struct vip *v)
{
	const struct vip *leader = &e->vips[v->leader];
	bool is_going = leader->offer.to != 0;
	const struct node *n = elect_find(e, is_going ? leader->offer.to : leader->owner);

	if (!n || !elect_can_take(e, v, n))
		return;
	if (!is_going && (n->digest != elect_self(e)->digest ||
				 !has_lasted(e, now, v->since, 2 * e->failure_timeout_ms)))
		return;
	begin_offer(e, now, v, n->id, is_going ? leader->offer.pin : n->claims[v->leader].pinned);
	if (is_going)
		v->offer.drain_until = leader->offer.drain_until;
}

static void choose(struct elect *e, struct mono now, struct vip *v)
{
	bool is_follower = &e->vips[v->leader] != v;
	struct node *n;

	if (e->stopping) {
		n = find_best(e, now, v, true);
		if (n)
			begin_offer(e, now, v, n->id, false);
		else if (!is_draining(e, now, e->stop_drain_until))
			elect_release(v, ELECT_STOPPING, 0);
		return;
	}
	if (v->move_to != 0) {
		begin_offer(e, now, v, v->move_to, v->move_to != v->c.prefer);
		return;
	}
	if (is_follower &&
		(e->vips[v->leader].move_to != 0 || !elect_is_future(e, now, v->backoff_until)))
		follow_leader(e, now, v);
	if (is_follower || elect_is_future(e, now, v->backoff_until))
		return;
	n = find_successor(e, now, v);
	if (n)
		begin_offer(e, now, v, n->id, false);
}

/* Starts, repeats or abandons an offer. Requires PHASE_HOLDING. */
void elect_decide_handover(struct elect *e, struct mono now, struct vip *v)
{
	struct offer *o = &v->offer;
	const struct node *to = elect_find(e, o->to);

	if (e->stopping && !elect_is_future(e, now, e->stop_until)) {
		elect_release(v, ELECT_STOPPING, 0);
		return;
	}
	if (o->to != 0 && (!to || !elect_can_take(e, v, to)))
		fail_offer(e, now, v, ELECT_NOT_READY);
	else if (o->to != 0 && !elect_is_future(e, now, o->end))
		fail_offer(e, now, v, ELECT_TIMED_OUT);
	if (o->to == 0)
		choose(e, now, v);
	if (o->to == 0 || is_draining(e, now, o->drain_until) || elect_is_future(e, now, o->next))
		return;
	if (o->end.us == MONO_NEVER.us) {
		o->drain_until = now;
		o->end = mono_add_ms(now, e->failure_timeout_ms);
	}
	o->due = true;
	o->next = mono_add_ms(now, o->wait_ms);
	o->wait_ms = o->wait_ms * 2 > WAIT_MAX_MS ? WAIT_MAX_MS : o->wait_ms * 2;
	elect_wake_at(e, o->next);
}

/* Starts a handover that evens out the VIPs. Call it after the owners of all VIPs are known. */
void elect_decide_spread(struct elect *e, struct mono now)
{
	struct node *to;
	struct vip *v = elect_next_to_spread(e, now, &to);

	if (!v)
		return;
	begin_offer(e, now, v, to->id, false);
	elect_decide_handover(e, now, v);
}

/* --- Messages --- */

/* An offer can overtake the record with this node's defect. */
static bool would_lose_visitors(struct elect *e, const struct node *from)
{
	struct elect_comparison c = elect_compare_nodes(from, elect_self(e));

	return c.line == ELECT_LINE_OPEN && c.loser != from->id && !from->leaving;
}

/* Body: VIP key, term, flags, the sender's voter count. */
void elect_on_offer(struct elect *e, struct mono now, struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	struct vip *v = elect_vip_by_key(e, wire_u32(&r));
	uint64_t term = wire_u48(&r);
	uint8_t flags = wire_u8(&r);
	unsigned voters = wire_u16(&r);
	struct campaign campaign;

	if (r.failed || !v || term == 0 || term > ELECT_TERM_MAX)
		return;
	if (v->phase != PHASE_NONE && v->taken_from == from->id && v->term == term) {
		if (v->phase == PHASE_HOLDING)
			v->accept_to = from->id; /* the first ACCEPT was lost */
		return;
	}
	if (v->phase != PHASE_NONE ||
		(v->campaign.term == term && v->campaign.offered_by == from->id))
		return; /* terms will resolve the conflict, or the campaign is running */
	if (!elect_may_hold(e) || e->stopping || elect_group_failed(e, v) ||
		would_lose_visitors(e, from)) {
		refuse(v, from->id, term, false, ELECT_NOT_READY);
		return;
	}
	if (term <= v->highest_term) { /* the sender retries with a higher term */
		refuse(v, from->id, term, false, ELECT_BUSY);
		return;
	}
	campaign = (struct campaign){.term = term,
		.cause = ELECT_HANDED_OVER,
		.from = from->id,
		.offered_by = from->id,
		.pin = flags & FLAG_PIN,
		.voters = voters};
	elect_begin_campaign(e, now, v, &campaign);
}

/* Body: VIP key, term, sequence number of the record with the new claim. */
void elect_on_accept(struct elect *e, struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	struct vip *v = elect_vip_by_key(e, wire_u32(&r));
	uint64_t term = wire_u48(&r);
	uint32_t seq = wire_u32(&r);
	struct claim *c;

	if (r.failed || !v || v->offer.to != from->id || v->offer.term != term)
		return;
	/* Apply the claim before its record arrives, and keep older records from undoing it. */
	c = &from->claims[v - e->vips];
	c->hold = true;
	c->term = term;
	if (from->has_record && (int32_t)(seq - from->seq) > 0)
		from->seq = seq;
	elect_release(v, ELECT_HANDED_OVER, from->id);
}

/* Retries with a higher term if the offered one was stale. Otherwise abandons the offer. */
static void offer_refused(struct elect *e, struct mono now, struct vip *v, enum elect_result reason,
	uint64_t their_term)
{
	struct offer again = v->offer;

	if (their_term < again.term || reason != ELECT_BUSY) {
		fail_offer(e, now, v, reason);
		return;
	}
	again.term = v->highest_term + 1;
	again.next = now;
	elect_vote(v, again.term, again.to);
	v->offer = again;
}

/* Body: VIP key, term, whether it refuses a MOVE, reason, highest term seen. */
void elect_on_refuse(struct elect *e, struct mono now, struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	struct vip *v = elect_vip_by_key(e, wire_u32(&r));
	uint64_t term = wire_u48(&r);
	bool of_move = wire_u8(&r) != 0;
	uint8_t reason = wire_u8(&r);
	uint64_t highest_term = wire_u48(&r);

	if (r.failed || !v || highest_term > ELECT_TERM_MAX)
		return;
	if (highest_term > v->highest_term)
		v->highest_term = highest_term;
	if (reason > REASON_MAX)
		reason = ELECT_NOT_READY;
	if (of_move)
		finish_move(v, false, (enum elect_result)reason);
	else if (v->offer.to == from->id && v->offer.term == term)
		offer_refused(e, now, v, (enum elect_result)reason, highest_term);
}

/* An operator's move of one VIP takes the leader along, and with it the whole group. */
static void move_leader(struct elect *e, const struct vip *v, uint64_t to)
{
	struct vip *leader = &e->vips[v->leader];

	if (leader->phase == PHASE_HOLDING && leader->offer.to == 0)
		leader->move_to = to;
}

/* Body: VIP key, target node. */
void elect_on_move(struct elect *e, struct node *from, struct span value)
{
	struct wire_reader r = wire_read(value);
	struct vip *v = elect_vip_by_key(e, wire_u32(&r));
	uint64_t to = wire_u64(&r);
	const struct node *n = elect_find(e, to);

	if (r.failed || !v || v->phase != PHASE_HOLDING || to == elect_self(e)->id)
		return;
	if (v->move_to != 0 || v->offer.to != 0) {
		if (v->move_to != to || v->move_requester != from->id)
			refuse(v, from->id, 0, true, ELECT_BUSY);
		return;
	}
	if (!n || !elect_can_take(e, v, n)) {
		refuse(v, from->id, 0, true, n ? ELECT_NOT_READY : ELECT_NO_NODE);
		return;
	}
	v->move_to = to;
	v->move_requester = from->id;
	move_leader(e, v, to);
}

/* --- The node that received the operator's command --- */

enum elect_result elect_begin_move(struct elect *e, struct mono now, size_t vip, uint64_t to)
{
	struct vip *v = &e->vips[vip];
	const struct node *n = elect_find(e, to), *self = elect_self(e);

	BUG_ON(vip >= e->n_vips);
	if (!n || (n != self && (!elect_is_heard(e, n) || !n->balancer)))
		return ELECT_NO_NODE;
	if (v->owner == to)
		return ELECT_ALREADY_OWNER;
	if (v->owner == 0)
		return ELECT_NO_OWNER;
	if (v->request_to != 0 || v->offer.to != 0)
		return ELECT_BUSY;
	if (n == self ? !elect_may_hold(e) || e->stopping || elect_group_failed(e, v)
		      : !elect_can_take(e, v, n))
		return ELECT_NOT_READY;
	v->request_to = to;
	v->request_next = now;
	v->request_end = mono_add_ms(now, MOVE_MS);
	if (v->owner == self->id) {
		v->move_to = to;
		move_leader(e, v, to);
	}
	return ELECT_STARTED;
}

void elect_decide_move(struct elect *e, struct mono now, struct vip *v)
{
	const struct node *self = elect_self(e);

	if (v->request_to == 0)
		return;
	if (v->owner == v->request_to && (v->owner != self->id || v->phase == PHASE_HOLDING)) {
		finish_move(v, true, ELECT_ALREADY_OWNER);
		return;
	}
	if (!elect_is_future(e, now, v->request_end)) {
		finish_move(v, false, ELECT_TIMED_OUT);
		return;
	}
	if (v->owner == 0 || v->owner == self->id || elect_is_future(e, now, v->request_next))
		return;
	v->request_due = true;
	v->request_next = mono_add_ms(now, WAIT_MAX_MS);
	elect_wake_at(e, v->request_next);
}
