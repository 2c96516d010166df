/* Evens out the number of VIPs per balancer. Only the balancer with the most movable VIPs gives one
 * away, and one at a time, so that two owners do not overload the same target. Each move narrows a
 * difference of at least two, so the moves end. */
#include "elect/private.h"

enum { SETTLE_MS = 5000 }; /* how long a target must have been without a defect */

/* A group counts as one VIP. */
static unsigned count_owned(const struct elect *e, const struct node *n)
{
	unsigned count = 0;

	for (size_t i = 0; i < e->n_vips; i++)
		count += e->vips[i].owner == n->id && e->vips[i].leader == i;
	return count;
}

/* `prefer` and an operator's move take precedence. */
static bool is_movable(const struct elect *e, const struct vip *v, const struct node *owner)
{
	bool pinned = owner == &e->nodes[0] ? v->pinned : owner->claims[v - e->vips].pinned;

	return v->owner == owner->id && v->c.prefer == 0 && !pinned && &e->vips[v->leader] == v;
}

/* A node with another configuration may not spread, or may count other VIPs. */
static bool takes_part(const struct elect *e, const struct node *n)
{
	return n->id != 0 && n->ready && elect_is_heard(e, n) && n->digest == e->nodes[0].digest;
}

static bool is_next_to_give(const struct elect *e)
{
	const struct node *self = &e->nodes[0];
	unsigned mine = count_owned(e, self);

	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct node *n = &e->nodes[i];
		unsigned theirs = takes_part(e, n) ? count_owned(e, n) : 0;

		if (theirs < mine || (theirs == mine && n->id < self->id))
			continue;
		for (size_t k = 0; k < e->n_vips; k++)
			if (is_movable(e, &e->vips[k], n))
				return false;
	}
	return true;
}

/* A VIP that two other nodes are handing over can briefly appear to have no owner. */
static bool is_settled(const struct elect *e)
{
	for (size_t i = 0; i < e->n_vips; i++) {
		const struct vip *v = &e->vips[i];

		if (v->owner == 0 || v->offer.to != 0 || v->phase == PHASE_ADDING || v->contested)
			return false;
	}
	return true;
}

/* Returns the eligible node with the fewest VIPs, if it has at least two fewer than this one. */
static struct node *find_target(struct elect *e, struct mono now, const struct vip *v)
{
	unsigned fewest = count_owned(e, elect_self(e)) - 1;
	struct node *best = NULL;

	for (size_t i = 1; i < e->n_nodes; i++) {
		struct node *n = &e->nodes[i];

		if (!takes_part(e, n) || !elect_can_take(e, v, n) || !n->was_fit ||
			n->priority < elect_self(e)->priority || count_owned(e, n) >= fewest ||
			elect_is_future(e, now, mono_add_ms(n->fit_since, SETTLE_MS)))
			continue;
		best = n;
		fewest = count_owned(e, n);
	}
	return best;
}

struct vip *elect_next_to_spread(struct elect *e, struct mono now, struct node **ret_to)
{
	struct vip *newest = NULL;

	if (!e->spread || e->stopping || !elect_may_hold(e) || !is_settled(e))
		return NULL;
	/* A move breaks the VIP's connections, and the newest VIP has the fewest. */
	for (size_t i = 0; i < e->n_vips; i++) {
		struct vip *v = &e->vips[i];

		if (v->phase == PHASE_HOLDING && is_movable(e, v, elect_self(e)) &&
			(!newest || v->since.us > newest->since.us))
			newest = v;
	}
	if (!newest || !is_next_to_give(e) || elect_is_future(e, now, newest->backoff_until))
		return NULL;
	*ret_to = find_target(e, now, newest);
	return *ret_to ? newest : NULL;
}
