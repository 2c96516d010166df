/* Explains the ranking of lib/elect to operators: in the status, the log and the list of problems. */
#include "control/core/event_log.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/failover/vip/internal.h"
#include "log/log.h"

#include <stdio.h>

/* The names in JSON. */
static const char *const line_names[] = {
	[ELECT_LINE_OPEN] = "reachable",
	[ELECT_LINE_CURRENT] = "current",
	[ELECT_LINE_SERVING] = "serving",
	[ELECT_LINE_ROUTED] = "reachable",
	[ELECT_LINE_STEADY] = "serving",
	[ELECT_LINE_COMPLETE] = "complete",
	[ELECT_LINE_PREFERENCE] = "preference",
};

/* A cause comes before its effects. A defect without advice has a problem of its own. */
static const struct defect {
	unsigned check;
	const char *text, *advice;
} defects[] = {
	{ELECT_CHECK_ROUTE, "has no default route",
		"check its address and routes; "
		"a node that works without that route needs cluster.gateway"},
	{ELECT_CHECK_GATEWAY, "gets no response from its gateway",
		"check its link and switch port"},
	{ELECT_CHECK_IP, "gets ARP replies, but its IP packets do not pass",
		"check the firewall on it and on the way to its gateway"},
	{ELECT_CHECK_DESCRIPTORS, "can open no file descriptor",
		"check its LimitNOFILE= and fs.file-max, or restart aegislb there"},
	{ELECT_CHECK_STEADY, "keeps stalling", "check its memory, swapping and CPU limits"},
	{ELECT_CHECK_PORTS, "has no open port that leads to a server", NULL},
	{ELECT_CHECK_CURRENT, "is behind with its shared configuration", NULL},
	{ELECT_CHECK_SERVERS, "reaches no server, or fails an optional tracked command", NULL},
	{ELECT_CHECK_COMPLETE, "lacks a port or a certificate", NULL},
};

static const struct defect *first_defect(unsigned checks)
{
	for (size_t i = 0; i < sizeof(defects) / sizeof(defects[0]); i++)
		if (checks & defects[i].check)
			return &defects[i];
	return NULL;
}

const char *vip_line_name(enum elect_line line)
{
	return line_names[line];
}

void vip_describe_rank(
	const struct vip *v, const struct elect_comparison *c, char ret[VIP_RANK_TEXT_SIZE])
{
	const struct cluster_member *loser =
		c->loser ? cluster_find(v->deps.cluster, c->loser) : NULL;

	if (c->line == ELECT_LINE_NONE)
		ret[0] = '\0';
	else if (loser)
		snprintf(ret, VIP_RANK_TEXT_SIZE, "%.64s %s", loser->name,
			first_defect(c->checks)->text);
	else
		snprintf(ret, VIP_RANK_TEXT_SIZE, "no other balancer is healthier");
}

void vip_log_rank(const struct vip *v, const struct vip_slot *s, uint64_t to)
{
	uint64_t self = cluster_self(v->deps.cluster);
	struct elect_comparison c = elect_compare(v->elect, self, to);
	const struct cluster_member *m = to ? cluster_find(v->deps.cluster, to) : NULL;
	unsigned failed = v->fitness.results.failed & ELECT_CHECKS_REACHABLE;
	char why[VIP_RANK_TEXT_SIZE];

	/* Without cluster traffic, the other node has only shown that it can serve. */
	if (c.line == ELECT_LINE_NONE && !cluster_is_live(m))
		c = elect_compare_defects(self, failed ? failed : ELECT_CHECK_SERVERS, to, 0);
	if (c.loser != self)
		return;
	vip_describe_rank(v, &c, why);
	log_notice("vip", "%s is preferred for %s, because %s", m ? m->name : "the other balancer",
		s->text, why);
	event_log_add(v->deps.event_log, "vip: %s is preferred for %s, because %s",
		m ? m->name : "the other balancer", s->text, why);
}

const char *vip_unreachable_reason(const struct vip *v, size_t slot, const char *node)
{
	uint64_t id = cluster_node_id(v->deps.cluster, node);
	struct elect_vip_status status;
	struct elect_comparison c;

	elect_vip(v->elect, slot, &status);
	c = elect_compare(v->elect, status.owner, id);
	return c.line == ELECT_LINE_OPEN && c.loser == id ? first_defect(c.checks)->text : NULL;
}

PROBLEM_KIND(node_unfit, PROBLEM_WARNING,
	"Visitors cannot reach a balancer, or it keeps stalling, so it "
	"[leaves the VIPs to another](failover.md#choosing-the-owner).",
	"Follow the advice in the text.");

void vip_ranking_report(const struct vip *v, struct problems *list)
{
	for (size_t i = 0; i < cluster_members(v->deps.cluster); i++) {
		const struct cluster_member *m = cluster_member_at(v->deps.cluster, i);
		const struct defect *d = first_defect(
			elect_defects(v->elect, m->id) | (m->self ? vip_isolating_failures(v) : 0));

		if (d && d->advice)
			problems_add(list, &problem_node_unfit, m->name,
				"%s, so it leaves the VIPs to a healthier balancer: %s", d->text,
				d->advice);
	}
}
