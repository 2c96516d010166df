#include "control/monitoring/problem_sources/sources.h"

#include "control/cluster/faults.h"
#include "control/cluster/identity.h"
#include "control/core/json.h"
#include "control/failover/vip/vip.h"
#include "control/routing/member_servers/member_servers.h"
#include "textbuf/textbuf.h"

enum { FORGET_COMMANDS_MAX = 10 }; /* they fit a problem's text, even with the longest names */

PROBLEM_KIND(cluster, PROBLEM_WARNING,
	"A warning of `show cluster`. Those about `quorum = \"none\"` and late heartbeats are "
	"notices.",
	"Follow the warning.");
PROBLEM_KIND(no_quorum, PROBLEM_CRITICAL, "The cluster has no quorum.",
	"Start or reconnect the missing balancers. If they will not return, `forget` them.",
	.no_alert = true);
PROBLEM_KIND(vip_unowned, PROBLEM_CRITICAL, "No node holds a virtual IP (VIP).",
	"See `show cluster`.", .alert = "vip_ownerless");
PROBLEM_KIND(member_down, PROBLEM_WARNING, "A cluster member is dead.", "Start it, or `forget` it.",
	.alert = "member_lost");
PROBLEM_KIND(member_left, PROBLEM_NOTICE, "An operator stopped a member.",
	"Start it, or `forget` it.", .alert = "member_lost");

/* Warnings are normal during a rolling change, and the alert for a lost member covers its effects. */
static void report_warnings(const struct subsystems *deps, const struct cluster_warnings *warnings,
	bool is_member_lost, struct problems *list)
{
	for (size_t i = 0; i < warnings->n; i++) {
		const struct cluster_warning *w = &warnings->all[i];
		bool is_rejection = w->kind == CLUSTER_WARNING_REJECTION;
		struct problem p = problem_cluster;

		if (w->kind == CLUSTER_WARNING_QUORUM_NONE ||
			w->kind == CLUSTER_WARNING_LATE_HEARTBEATS)
			p.severity = PROBLEM_NOTICE;
		p.no_alert = is_member_lost && !is_rejection;
		p.alert_after_s = is_rejection ? 0 : 120;
		p.differing_hosts = w->differing_hosts;
		problems_add(list, &p, deps->process->config->cluster.name, "%s", w->text);
	}
}

/* Tests whether too few voters are reachable, and nothing shows that the others still run. The
 * reasons of a pair have their own advice. */
static bool has_lost_majority(const struct subsystems *deps)
{
	struct elect_quorum q;

	if (!deps->vip || cluster_rejection_reason(deps->cluster)[0] ||
		cluster_connectivity(deps->cluster).left)
		return false;
	vip_quorum(deps->vip, &q);
	return q.voters > 2 && q.alive < q.needed;
}

/* This node cannot tell dead peers from a partition, so the advice states its condition. */
static void advise_forget(const struct vip *vip, struct textbuf *out)
{
	const char *names[FORGET_COMMANDS_MAX];
	size_t n = 0, absent = 0, unheard = 0;

	while (n < FORGET_COMMANDS_MAX && (names[n] = vip_next_absent(vip, &absent)))
		n++;
	while (n < FORGET_COMMANDS_MAX && (names[n] = vip_next_unheard(vip, &unheard)))
		n++;
	if (n == 0)
		return;
	textbuf_str(out, "; only if the missing balancers are off and will not return, run ");
	for (size_t i = 0; i < n; i++)
		textbuf_fmt(out, "%s`aegisctl forget %s`",
			i == 0	    ? ""
			: i + 1 < n ? ", "
				    : " and ",
			names[i]);
	textbuf_str(out, " (if they still run, two nodes can then hold the same VIP)");
}

static void report_no_quorum(
	const struct subsystems *deps, const char *reason, struct problems *list)
{
	struct textbuf text = {0};

	textbuf_fmt(&text, "%s%s", reason[0] ? ": " : "", reason);
	if (has_lost_majority(deps))
		advise_forget(deps->vip, &text);
	problems_add(list, &problem_no_quorum, deps->process->config->cluster.name, "no quorum%.*s",
		(int)text.len, text.buf ? text.buf : "");
	textbuf_release(&text);
}

static void report_membership(const struct subsystems *deps, struct problems *list)
{
	struct cluster_warnings warnings;
	json_t *cluster = cluster_json_and_warnings(deps, &warnings), *item;
	const json_t *quorum = json_object_get(cluster, "quorum");
	const struct roster_entry *unheard;
	bool is_member_lost = false;
	size_t i;

	if (json_is_false(json_object_get(quorum, "met")))
		report_no_quorum(deps, json_text_of(quorum, "reason"), list);
	json_array_foreach(json_object_get(cluster, "vips"), i, item)
	{
		if (!json_text_of(item, "owner")[0])
			problems_add(list, &problem_vip_unowned, json_text_of(item, "address"),
				"no node holds this VIP");
	}
	json_array_foreach(json_object_get(cluster, "members"), i, item)
	{
		const struct cluster_member *m = cluster_member_at(deps->cluster, i);
		bool is_dead =
			m->state == CLUSTER_DEAD && !cluster_member_sees_nat(deps->cluster, m);

		if ((!is_dead && strcmp(json_text_of(item, "state"), "left") != 0) ||
			cluster_is_removed(deps->cluster,
				cluster_node_id(deps->cluster, json_text_of(item, "name"))))
			continue;
		is_member_lost = true;
		problems_add(list, is_dead ? &problem_member_down : &problem_member_left,
			json_text_of(item, "name"), "member %s",
			is_dead ? "is dead" : "was stopped");
	}
	for (i = 0; (unheard = member_servers_next_unheard(deps->member_servers, &i));) {
		is_member_lost = true;
		problems_add(list, &problem_member_down, unheard->node,
			"member has not responded since this node started");
	}
	report_warnings(deps, &warnings, is_member_lost, list);
	json_decref(cluster);
}

/* A node outside the cluster knows nothing about its quorum, VIPs and members. */
void problems_of_cluster(const struct subsystems *deps, struct problems *list)
{
	cluster_report_faults(deps->cluster, list);
	cluster_report_identity(deps->cluster, list);
	if (deps->process->config->cluster.name && !cluster_is_outside(deps->cluster))
		report_membership(deps, list);
}
