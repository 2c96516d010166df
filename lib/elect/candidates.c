/* Decides which nodes can take a VIP. */
#include "elect/private.h"

/* Records since when each balancer has been ready, and since when also without a defect. Handovers
 * require a minimum duration of each. */
void elect_track_readiness(struct elect *e, struct mono now)
{
	for (size_t i = 1; i < e->n_nodes; i++) {
		struct node *n = &e->nodes[i];
		bool ready = n->id != 0 && n->ready && elect_is_heard(e, n);
		bool is_fit = ready && elect_defects_of(n) == 0;

		if (ready && !n->was_ready)
			n->ready_since = now;
		if (is_fit && !n->was_fit)
			n->fit_since = now;
		n->was_ready = ready;
		n->was_fit = is_fit;
	}
}

bool elect_can_take(const struct elect *e, const struct vip *v, const struct node *n)
{
	if (elect_group_failed_on(e, v, n))
		return false;
	return n->id != 0 && n != &e->nodes[0] && elect_is_heard(e, n) && elect_is_voter(n) &&
	       n->has_record && n->ready && n->claims[v - e->vips].configured;
}
