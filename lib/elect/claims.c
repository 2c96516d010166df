/* Tracks the owner of each VIP, and changes the phase of this node's own claim. */
#include "elect/private.h"

struct vip *elect_vip_by_key(struct elect *e, uint32_t key)
{
	for (size_t i = 0; i < e->n_vips; i++)
		if (e->vips[i].key == key)
			return &e->vips[i];
	return NULL;
}

bool elect_may_hold(const struct elect *e)
{
	return e->quorum.met && e->synced && e->healthy;
}

bool elect_may_keep(const struct elect *e)
{
	return e->quorum.met && e->healthy && (e->synced || e->in_grace);
}

/* Compares two claims by term, then priority, then node id. */
static bool is_above(const struct claim *a, uint64_t a_id, const struct claim *b, uint64_t b_id)
{
	if (a->term != b->term)
		return a->term > b->term;
	if (a->priority != b->priority)
		return a->priority > b->priority;
	return a_id > b_id;
}

/* Returns the live node with the best claim, excluding this node. Also updates highest_term. */
static struct node *best_other(struct elect *e, struct vip *v)
{
	size_t at = (size_t)(v - e->vips);
	struct node *best = NULL;

	for (size_t i = 1; i < e->n_nodes; i++) {
		struct node *n = &e->nodes[i];
		const struct claim *c = &n->claims[at];

		if (n->id == 0 || c->term > ELECT_TERM_MAX)
			continue;
		if (c->term > v->highest_term)
			v->highest_term = c->term;
		if (!c->hold || !n->member ||
			(n->state != ELECT_ALIVE && n->state != ELECT_SUSPECT))
			continue;
		if (!best || is_above(c, n->id, &best->claims[at], best->id))
			best = n;
	}
	return best;
}

/* Returns a node, live or not, that claims a higher term than this node. A majority granted that
 * term, so it holds even if this node cannot reach the claimant. Without majority voting a higher
 * term proves nothing, and two nodes would keep outbidding each other. */
static const struct node *superseded_by(const struct elect *e, const struct vip *v)
{
	size_t at = (size_t)(v - e->vips);

	if (v->phase == PHASE_NONE || e->rule != ELECT_MAJORITY || e->quorum.voters < 3)
		return NULL;
	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct claim *c = &e->nodes[i].claims[at];

		if (e->nodes[i].id != 0 && c->hold && c->term <= ELECT_TERM_MAX &&
			c->term > v->term)
			return &e->nodes[i];
	}
	return NULL;
}

static void note_owner(struct vip *v, struct mono now, uint64_t owner, uint64_t term)
{
	if (owner != v->owner) {
		if (!v->owner_due)
			v->owner_was = v->owner;
		v->owner_due = true;
		v->since = now;
		if (owner == 0)
			v->free_since = now;
		else
			v->backoff_ms = 0;
	}
	v->owner = owner;
	v->owner_term = term;
	if (owner != 0)
		v->last_owner = owner;
}

const struct node *elect_decide_owner(struct elect *e, struct mono now, struct vip *v)
{
	const struct node *best = best_other(e, v), *above = superseded_by(e, v);
	const struct claim mine = {.term = v->term, .priority = v->priority};
	size_t at = (size_t)(v - e->vips);

	if (above && above != best && above->id != v->offer.to)
		elect_release(v, ELECT_OUTBID, above->id);
	else if (best && is_above(&best->claims[at], best->id, &mine, elect_self(e)->id))
		elect_release(
			v, v->offer.to == best->id ? ELECT_HANDED_OVER : ELECT_OUTBID, best->id);
	if (v->phase == PHASE_NONE) {
		note_owner(v, now, best ? best->id : 0,
			best ? best->claims[at].term : v->highest_term);
		return best;
	}
	/* A rival with a lower claim has announced the VIP too, and has drawn clients to itself.
	 * This node therefore announces it again when the conflict starts and when it ends. */
	v->announce_due |= v->contested != (best != NULL);
	v->contested = best != NULL;
	note_owner(v, now, elect_self(e)->id, v->term);
	return best;
}

void elect_vote(struct vip *v, uint64_t term, uint64_t to)
{
	v->voted_term = term;
	v->voted_for = to;
	if (term > v->highest_term)
		v->highest_term = term;
}

void elect_end_campaign(struct vip *v)
{
	v->campaign = (struct campaign){0};
	memset(v->votes, 0, sizeof(v->votes));
}

void elect_end_offer(struct vip *v)
{
	v->offer = (struct offer){0};
	v->move_to = v->move_requester = 0;
}

void elect_claim(struct elect *e, struct mono now, struct vip *v, const struct campaign *campaign)
{
	BUG_ON(campaign->term <= v->term);
	v->term = campaign->term;
	v->priority = elect_self(e)->priority;
	v->cause = campaign->cause;
	v->cause_node = campaign->from;
	v->pinned = campaign->pin;
	v->taken_from = campaign->offered_by;
	v->accept_to = 0;
	elect_end_campaign(v);
	elect_end_offer(v);
	/* The VIP is still on the interface if it was lost and regained within one call. */
	v->phase = v->on_interface ? PHASE_HOLDING : PHASE_ADDING;
	v->announce_due = v->on_interface;
	if (v->phase == PHASE_HOLDING)
		v->accept_to = v->taken_from;
	note_owner(v, now, elect_self(e)->id, v->term);
}

void elect_release(struct vip *v, enum elect_cause cause, uint64_t to)
{
	if (v->phase == PHASE_NONE)
		return;
	v->phase = PHASE_NONE;
	v->cause = cause;
	v->cause_node = to;
	v->pinned = v->announce_due = v->contested = false;
	v->taken_from = v->accept_to = 0;
	elect_end_offer(v);
}

void elect_announce_all(struct elect *e)
{
	for (size_t i = 0; i < e->n_vips; i++)
		e->vips[i].announce_due |= e->vips[i].phase == PHASE_HOLDING;
}

void elect_finish_adding(struct mono now, struct vip *v, bool ok)
{
	if (ok && v->phase == PHASE_ADDING) {
		v->phase = PHASE_HOLDING;
		v->accept_to = v->taken_from;
	} else if (!ok) {
		if (v->taken_from != 0)
			v->refusal =
				(struct refusal){v->taken_from, v->term, false, ELECT_NOT_READY};
		v->add_retry_at = mono_add_ms(now, ADD_RETRY_MS);
		v->on_interface = false;
		elect_release(v, ELECT_ADD_FAILED, 0);
	}
}

bool elect_holds_any(const struct elect *e)
{
	for (size_t i = 0; i < e->n_vips; i++)
		if (e->vips[i].phase != PHASE_NONE)
			return true;
	return false;
}
