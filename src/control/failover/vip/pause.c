/* Handles a pause of this process or its machine, and reports one that cost a VIP. */
#include "control/cluster/cluster.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/core/workers/workers.h"
#include "control/failover/vip/internal.h"
#include "log/log.h"

#include <stdio.h>

enum {
	NEWS_TIMEOUTS = 8,		/* for the news of a takeover to arrive */
	REPORT_MS = 24 * 60 * 60 * 1000 /* backups run at night */
};

/* After the failure timeout, peers may have taken the VIPs. After a lease, the kernel has
 * removed them. */
void vip_pause_ended(struct vip *v, struct mono now, uint64_t paused_us)
{
	bool long_one = paused_us > (uint64_t)VIP_LEASE_S * 1000000;

	log_warning("vip", "this process did not run for %llu ms: %s",
		(unsigned long long)paused_us / 1000,
		long_one ? "releasing the VIPs until their current owners are known"
			 : "asking peers for the current VIP owners");
	for (size_t i = 0; i < v->n_slots; i++) {
		if (!v->slots[i].held)
			continue;
		v->slots[i].paused_us = paused_us;
		v->slots[i].resumed_at = now;
	}
	for (size_t i = 0; i < v->deps.workers->count; i++)
		if (!v->workers[i].stuck)
			v->workers[i].moved_at = now;
	if (long_one)
		elect_long_pause(v->elect, now);
	else
		elect_short_pause(v->elect, now);
	vip_check_pause(v, now, paused_us);
}

uint64_t vip_news_us(const struct vip *v)
{
	return UINT64_C(1000) * NEWS_TIMEOUTS * v->deps.process->config->cluster.silent_ms;
}

static bool has_just_resumed(const struct vip *v, const struct vip_slot *s, struct mono now)
{
	return s->paused_us != 0 && mono_diff_us(s->resumed_at, now) < vip_news_us(v);
}

static void note_loss(
	struct vip *v, const struct vip_slot *s, uint64_t to, const char *cause, struct mono now)
{
	const struct cluster_member *m = cluster_find(v->deps.cluster, to);

	v->pause_loss_at = now;
	snprintf(v->pause_loss, sizeof(v->pause_loss), "%s took %s %s",
		m ? m->name : "another node", s->text, cause);
}

/* A hypervisor may stop the guest's clock too. The guest then finds only that it was declared dead,
 * although it never missed a peer. */
void vip_pause_on_drop(struct vip *v, const struct elect_event *e, struct mono now)
{
	struct vip_slot *s = &v->slots[e->vip];
	bool has_missed_peer = v->peer_returned_at.us != 0 &&
			       mono_diff_us(v->peer_returned_at, now) < vip_news_us(v);

	if (e->cause != ELECT_OUTBID && e->cause != ELECT_PAUSED)
		s->paused_us = 0;
	if (e->cause == ELECT_OUTBID && !has_missed_peer &&
		cluster_is_live(cluster_find(v->deps.cluster, e->node)))
		note_loss(v, s, e->node, "while this machine seems to have been paused", now);
}

void vip_pause_on_owner(struct vip *v, const struct elect_event *e, struct mono now)
{
	struct vip_slot *s = &v->slots[e->vip];
	char cause[64];

	if (e->node == 0)
		return;
	if (e->node != cluster_self(v->deps.cluster) && has_just_resumed(v, s, now)) {
		snprintf(cause, sizeof(cause), "while this node was paused for %.1f s",
			(double)s->paused_us / 1e6);
		note_loss(v, s, e->node, cause, now);
	}
	s->paused_us = 0;
}

void vip_pause_on_member(struct vip *v, struct mono now)
{
	struct elect_quorum q;

	elect_quorum(v->elect, &q);
	if (q.alive > v->voters_alive && vip_holds_any(v))
		v->peer_returned_at = now;
	v->voters_alive = q.alive;
}

PROBLEM_KIND(owner_paused, PROBLEM_NOTICE,
	"This node lost a VIP in the last 24 hours, because it was "
	"[paused](failover.md#backups-and-paused-machines).",
	"Set `mirror = true`, or `profile = \"slow\"`.");

void vip_pause_report(const struct vip *v, struct problems *list)
{
	uint64_t ago_ms = mono_diff_us(v->pause_loss_at, mono_now()) / 1000;

	if (v->pause_loss[0] && ago_ms < REPORT_MS)
		problems_add(list, &problem_owner_paused, NULL,
			"%s, %llu min ago; to keep sessions through a VM snapshot or migration, "
			"set mirror = true on TCP and passthrough listeners, "
			"or profile = \"slow\" on all nodes for pauses below 3 s",
			v->pause_loss, (unsigned long long)ago_ms / 60000);
}
