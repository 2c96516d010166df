#include "control/monitoring/alerts/internal.h"

#include <stdlib.h>

/* How long replication may take. Acting earlier could repeat what a peer has already sent. */
enum { SETTLE_START_MS = 5000, SETTLE_JOIN_MS = 3000, STALL_MS = 3000 };

struct alerts *alerts_new(const struct alerts_deps *deps)
{
	struct alerts *a = calloc(1, sizeof(*a));

	if (!a)
		return NULL;
	a->deps = *deps;
	helper_path(deps->program, "aegislb-alert", a->program);
	a->now = mono_now();
	if (cluster_enabled(deps->cluster))
		a->settled_at = mono_add_ms(a->now, SETTLE_START_MS);
	list_init(&a->watches);
	alerts_configure(a);
	return a;
}

void alerts_free(struct alerts *a)
{
	if (!a)
		return;
	targets_free(a);
	conditions_free(a);
	free(a);
}

bool alerts_may_act(const struct alerts *a)
{
	const struct process *p = a->deps.process;

	return p->phase == PROCESS_SERVING && !p->read_only_reason &&
	       mono_reached(a->now, a->settled_at);
}

uint64_t alerts_down_for_ms(const struct alerts *a)
{
	return a->policy.n_targets > 0 ? a->policy.down_for_ms : CONFIG_ALERTS_DOWN_FOR_MS;
}

/* Pauses after a member joins or this node stalls. Pauses never follow each other directly, so
 * that a flapping member cannot silence the cluster. */
static void wait_for_replication(struct alerts *a, struct mono now)
{
	struct cluster *cl = a->deps.cluster;
	bool stalled = mono_reached(now, mono_add_ms(a->now, STALL_MS));
	size_t n_live = 0;

	for (size_t i = 0; i < cluster_members(cl); i++)
		n_live += cluster_is_live(cluster_member_at(cl, i));
	if (cluster_enabled(cl) && (stalled || n_live > a->n_live) &&
		mono_reached(a->now, a->settled_at))
		a->settled_at = mono_add_ms(now, SETTLE_JOIN_MS);
	a->n_live = n_live;
}

void alerts_tick(struct alerts *a, struct mono now)
{
	if (a->deps.process->phase != PROCESS_SERVING || a->deps.process->read_only_reason)
		return;
	wait_for_replication(a, now);
	a->now = now;
	peers_publish_targets(a);
	peers_read_policy(a);
	if (a->policy.n_targets == 0)
		return;
	outbox_count(a);
	detect_scan(a);
	conditions_update(a);
	peers_publish_faults(a);
	if (alerts_may_act(a)) {
		conditions_decide(a);
		outbox_expire(a);
	}
	targets_tick(a);
}
