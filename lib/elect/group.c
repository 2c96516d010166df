/* Keeps the VIPs of a group on one node. Each VIP still has its own election, so a node that knows
 * no groups, or other ones, can split a group but cannot cause two owners. The members of a group
 * rank candidates alike (ranking.c) and follow the handovers of their leader (handover.c). */
#include "elect/private.h"

/* The leader must not depend on the order of the configuration, which may differ between nodes. */
void elect_link_groups(struct elect *e)
{
	for (size_t i = 0; i < e->n_vips; i++) {
		struct vip *v = &e->vips[i];

		v->leader = i;
		for (size_t k = 0; v->c.group != 0 && k < e->n_vips; k++)
			if (e->vips[k].c.group == v->c.group &&
				memcmp(e->vips[k].c.ip, e->vips[v->leader].c.ip, sizeof(v->c.ip)) <
					0)
				v->leader = k;
	}
}

bool elect_group_failed(const struct elect *e, const struct vip *v)
{
	for (size_t i = 0; i < e->n_vips; i++)
		if (e->vips[i].leader == v->leader && e->vips[i].add_retry_at.us != 0)
			return true;
	return false;
}

bool elect_group_failed_on(const struct elect *e, const struct vip *v, const struct node *n)
{
	for (size_t i = 0; i < e->n_vips; i++)
		if (e->vips[i].leader == v->leader && n->claims[i].add_failed)
			return true;
	return false;
}

bool elect_group_is_here(const struct elect *e, const struct vip *v)
{
	for (size_t i = 0; i < e->n_vips; i++)
		if (e->vips[i].leader == v->leader && e->vips[i].phase != PHASE_NONE)
			return true;
	return false;
}

bool elect_group_is_elsewhere(struct elect *e, const struct vip *v)
{
	for (size_t i = 0; i < e->n_vips; i++) {
		const struct node *owner =
			e->vips[i].leader == v->leader ? elect_find(e, e->vips[i].owner) : NULL;

		if (owner && !owner->claims[v - e->vips].add_failed && !owner->leaving)
			return !elect_group_is_here(e, v);
	}
	return false;
}
