/* The VIP subsystem's entries in the list of problems. */
#include "control/failover/vip/internal.h"

#include "control/cluster/cluster.h"
#include "control/core/notifier.h"
#include "control/core/problems/problems.h"

/* Returns another VIP of the same group that is settled on a different node, or NULL. */
static const char *split_from(const struct vip *v, size_t i, const struct elect_vip_status *status)
{
	const char *group = v->slots[i].conf->group;
	struct elect_vip_status other;

	for (size_t k = 0; group && status->owner && !status->moving && k < i; k++) {
		elect_vip(v->elect, k, &other);
		if (text_eq(v->slots[k].conf->group, group) && other.owner && !other.moving &&
			other.owner != status->owner)
			return v->slots[k].text;
	}
	return NULL;
}

PROBLEM_KIND(vip_mismatch, PROBLEM_WARNING,
	"Another balancer lacks one of this node's VIPs, or a "
	"[group](failover.md#adding-and-changing-vips) is split between nodes.",
	"Give all balancers the same `cluster.vips`.", .alert_after_s = 120);
PROBLEM_KIND(track_failed, PROBLEM_WARNING, "A tracked command fails.",
	"Fix the service that it checks.", .affects = "*");
PROBLEM_KIND(notify_failed, PROBLEM_CRITICAL,
	"The [notify program](failover.md#the-notify-program) keeps failing for a VIP that this "
	"node has taken.",
	"Fix the program.", .affects = "*");

/* Both states are normal while a change is rolled out, so the alerts wait. */
static void report_mismatch(const struct vip *v, size_t i, struct problems *list)
{
	const struct cluster_member *m;
	struct elect_vip_status status;
	const char *other;

	elect_vip(v->elect, i, &status);
	m = status.missing_on ? cluster_find(v->deps.cluster, status.missing_on) : NULL;
	other = split_from(v, i, &status);
	if (m)
		problems_add(list, &problem_vip_mismatch, v->slots[i].text,
			"balancer %s does not have this VIP, so it cannot hold it or vote for its "
			"owner; make cluster.vips the same on all balancers",
			m->name);
	else if (other)
		problems_add(list, &problem_vip_mismatch, v->slots[i].text,
			"this VIP and %s of group %s are on different nodes; give all balancers "
			"the same configuration",
			other, v->slots[i].conf->group);
}

void vip_report_problems(const struct vip *v, struct problems *list)
{
	if (vip_track_failure(v))
		problems_add(list, &problem_track_failed, NULL, "%s, so this node %s",
			vip_track_failure(v),
			tracks_failure(&v->tracks) ? "cannot hold VIPs"
						   : "leaves the VIPs to a healthier one");
	vip_neighbors_report(v, list);
	vip_pause_report(v, list);
	vip_ranking_report(v, list);
	for (size_t i = 0; i < vip_count(v); i++) {
		const struct vip_slot *s = &v->slots[i];
		const char *failure = notifier_pending(v->deps.notifier, s->conf->text);

		vip_conflict_report(v, s, list);
		report_mismatch(v, i, list);
		if (failure && failure[0])
			problems_add(list, &problem_notify_failed, s->text,
				"cluster.notify %s when this node took %s, so traffic may still go "
				"to another node; retrying",
				failure, s->text);
	}
}
