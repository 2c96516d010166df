/* Runs the checks by which lib/elect ranks this node. */
#include "control/failover/vip/internal.h"

static bool reaches_a_member(struct cluster *cl)
{
	struct gossip_self self = cluster_connectivity(cl);

	for (size_t i = 1; !self.isolated && !self.unheard && i < cluster_members(cl); i++)
		if (cluster_is_live(cluster_member_at(cl, i)))
			return true;
	return false;
}

/* A balancer that is joining is no voter yet, and a voter that was never seen is no member. */
static bool has_a_rival(const struct vip *v)
{
	struct elect_quorum q;

	for (size_t i = 1; i < cluster_members(v->deps.cluster); i++)
		if (cluster_member_at(v->deps.cluster, i)->balancer)
			return true;
	elect_quorum(v->elect, &q);
	return q.voters > 1;
}

void vip_fitness_check(struct vip *v, struct mono now)
{
	bool is_alone = !reaches_a_member(v->deps.cluster);
	bool is_probed = !mono_reached(now, v->fitness.probed_until);
	bool is_isolated = is_alone || is_probed;
	struct vip_results r = {0};

	v->fitness.next = mono_add_ms(now, VIP_CHECK_MS);
	/* A reply from before the change proves nothing. */
	if (is_alone != v->fitness.is_alone || is_isolated != v->fitness.is_isolated)
		v->fitness.gateway.echo.wait = 0;
	if (has_a_rival(v)) {
		vip_check_gateway(v, now, is_isolated, &r);
		vip_check_process(v, now, &r);
	}
	v->fitness.is_alone = is_alone;
	v->fitness.is_isolated = is_isolated;
	v->fitness.results = r;
	elect_set_checks(v->elect, now, r.passed, r.failed);
}

void vip_fitness_close(struct vip_fitness *c)
{
	vipaddr_ping_close(&c->gateway.ping);
}
