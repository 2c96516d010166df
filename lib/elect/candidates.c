/* Decides which nodes can take a VIP, and ranks them. */
#include "elect/private.h"

/* Records since when each balancer has been ready, and since when it has reached servers. Handovers
 * require a minimum duration of each. */
void elect_track_readiness(struct elect *e, struct mono now)
{
	for (size_t i = 1; i < e->n_nodes; i++) {
		struct node *n = &e->nodes[i];
		bool ready = n->id != 0 && n->ready && elect_is_heard(e, n);
		bool reaches = ready && n->priority > 0;

		if (ready && !n->was_ready)
			n->ready_since = now;
		if (reaches && !n->reached)
			n->reaches_since = now;
		n->was_ready = ready;
		n->reached = reaches;
	}
}

bool elect_can_take(const struct elect *e, const struct vip *v, const struct node *n)
{
	if (elect_group_failed_on(e, v, n))
		return false;
	return n->id != 0 && n != &e->nodes[0] && elect_is_heard(e, n) && elect_is_voter(n) &&
	       n->has_record && n->ready && n->claims[v - e->vips].configured;
}

static uint64_t rendezvous(const struct vip *v, const struct node *n)
{
	uint64_t x = n->id ^ ((uint64_t)v->key * UINT64_C(0x9e3779b97f4a7c15));

	x ^= x >> 30;
	x *= UINT64_C(0xbf58476d1ce4e5b9);
	x ^= x >> 27;
	x *= UINT64_C(0x94d049bb133111eb);
	return x ^ x >> 31;
}

/* Ranks candidates: not being behind first, then reaching any server, `prefer` and priority.
 * Rendezvous hashing breaks ties and spreads several VIPs over the nodes. */
bool elect_is_better(
	const struct elect *e, const struct vip *v, const struct node *a, const struct node *b)
{
	bool a_preferred = v->c.prefer == a->id, b_preferred = v->c.prefer == b->id;

	if (a->is_behind != b->is_behind)
		return b->is_behind;
	if ((a->priority > 0) != (b->priority > 0))
		return a->priority > 0;
	if (a_preferred != b_preferred)
		return a_preferred;
	if (a->priority != b->priority)
		return a->priority > b->priority;
	return rendezvous(&e->vips[v->leader], a) > rendezvous(&e->vips[v->leader], b);
}
