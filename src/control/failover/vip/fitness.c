/* Runs the checks by which lib/elect ranks this node. */
#include "control/core/process.h"
#include "control/core/workers/workers.h"
#include "control/failover/vip/internal.h"
#include "runtime/counters.h"

#include <unistd.h>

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

static void note_traffic(struct vip *v)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < v->deps.process->config->n_listeners; i++)
		n += workers_sum_listener(
			v->deps.workers, i, offsetof(struct counters_listener, bytes_in));
	v->fitness.has_traffic = n != v->fitness.bytes_in && vip_holds_any(v);
	v->fitness.bytes_in = n;
}

void vip_fitness_check(struct vip *v, struct mono now)
{
	bool is_isolated =
		!reaches_a_member(v->deps.cluster) || !mono_reached(now, v->fitness.probed_until);
	struct vip_results r = {0};

	v->fitness.next = mono_add_ms(now, VIP_CHECK_MS);
	if (has_a_rival(v)) {
		note_traffic(v);
		vip_check_gateway(v, now, is_isolated, &r);
		vip_check_visitors(v, now, is_isolated, &r);
		vip_check_process(v, now, &r);
	}
	v->fitness.is_isolated = is_isolated;
	v->fitness.results = r;
	elect_set_checks(v->elect, now, r.passed, r.failed);
}

void vip_fitness_close(struct vip_fitness *c)
{
	vipaddr_ping_close(&c->gateway.ping);
	if (c->visitors.fd >= 0)
		close(c->visitors.fd);
	c->visitors.fd = -1;
}
