/* Advances all state machines after an input. elect/private.h describes them, and
 * doc/internals/elections.md follows a takeover through the code. */
#include "elect/private.h"

static void decide_vip(struct elect *e, struct mono now, struct vip *v)
{
	const struct node *other_owner;

	if (v->add_retry_at.us != 0 && !elect_is_future(e, now, v->add_retry_at))
		v->add_retry_at.us = 0;
	if (!elect_may_keep(e) && e->paused)
		elect_release(v, ELECT_PAUSED, 0);
	else if (!elect_may_keep(e))
		elect_release(v, e->healthy ? ELECT_NO_QUORUM : ELECT_WORKERS_STUCK, 0);
	else if (elect_group_failed(e, v))
		elect_release(v, ELECT_ADD_FAILED, 0);
	other_owner = elect_decide_owner(e, now, v);
	/* These two can delay a campaign, so they must be up to date before one begins. */
	elect_track_incumbent(e, now, v);
	elect_decide_probing(e, now, v);
	if (v->campaign.term != 0)
		elect_decide_campaign(e, now, v, other_owner);
	if (v->phase == PHASE_NONE && v->campaign.term == 0 && !other_owner)
		elect_consider_claim(e, now, v);
	if (v->phase == PHASE_HOLDING)
		elect_decide_handover(e, now, v);
	else if (v->phase == PHASE_ADDING && e->stopping)
		elect_release(v, ELECT_STOPPING, 0);
	/* The steps above may have released the VIP. This node would then deny a vote because it
	 * still saw itself as the owner. */
	elect_decide_owner(e, now, v);
	elect_decide_vote(e, now, v);
	elect_decide_move(e, now, v);
}

void elect_decide(struct elect *e, struct mono now)
{
	if (!e->begun)
		return;
	e->deadline = MONO_NEVER;
	elect_join(e, now);
	elect_decide_quorum(e, now);
	elect_decide_defects(e, now);
	elect_track_readiness(e, now);
	elect_decide_sync(e, now);
	elect_report_quorum(e, now);
	for (size_t i = 0; i < e->n_vips; i++)
		decide_vip(e, now, &e->vips[i]);
	elect_decide_spread(e, now);
	/* A decision for one VIP of a group affects the others, so visit the groups again. */
	for (size_t i = 0; i < e->n_vips; i++)
		if (e->vips[i].c.group != 0)
			decide_vip(e, now, &e->vips[i]);
	elect_track_missing(e, now);
	for (size_t i = 0; i < e->n_vips; i++)
		elect_decide_repeat(e, now, &e->vips[i]);
	elect_resign(e, now);
	e->has_decided = true;
}
