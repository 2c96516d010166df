#include "invariants.h"

#include "elect/private.h"

static bool is_valid_vip(const struct elect *e, const struct vip *v)
{
	if (v->phase != PHASE_NONE && (!elect_may_keep(e) || v->owner != e->nodes[0].id))
		return false;
	if (v->phase == PHASE_HOLDING && !v->on_interface)
		return false;
	if (v->campaign.term != 0 && v->phase != PHASE_NONE)
		return false;
	return v->highest_term >= v->term && (v->offer.to == 0 || v->phase == PHASE_HOLDING);
}

bool elect_is_valid(const struct elect *e)
{
	for (size_t i = 0; i < e->n_vips; i++)
		if (!is_valid_vip(e, &e->vips[i]))
			return false;
	return e->synced ? e->quorum.met && !e->syncing : true;
}
