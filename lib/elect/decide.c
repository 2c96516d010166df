/* Advances all state machines after an input. elect/private.h describes them. */
#include "elect/private.h"

static enum elect_cause release_cause(const struct elect *e)
{
	if (e->paused)
		return ELECT_PAUSED;
	return e->healthy ? ELECT_NO_QUORUM : ELECT_WORKERS_STUCK;
}

static void decide_vip(struct elect *e, struct mono now, struct vip *v)
{
	struct node *best;

	if (v->add_retry_at.us != 0 && !elect_is_future(e, now, v->add_retry_at))
		v->add_retry_at.us = 0;
	if (!elect_may_keep(e))
		elect_release(v, release_cause(e), 0);
	else if (elect_group_failed(e, v))
		elect_release(v, ELECT_ADD_FAILED, 0);
	elect_decide_owner(e, now, v, &best);
	elect_track_incumbent(e, now, v);
	elect_decide_probing(e, now, v);
	if (v->campaign.term != 0)
		elect_decide_campaign(e, now, v, best);
	if (v->phase == PHASE_NONE && v->campaign.term == 0 && !best)
		elect_consider_claim(e, now, v);
	if (v->phase == PHASE_HOLDING)
		elect_decide_handover(e, now, v);
	else if (v->phase == PHASE_ADDING && e->stopping)
		elect_release(v, ELECT_STOPPING, 0);
	/* A VIP that was just released has no owner until another node's claim arrives. */
	elect_decide_owner(e, now, v, &best);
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
	elect_resign(e, now);
}
