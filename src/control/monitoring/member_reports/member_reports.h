/* Shares what only a node that terminates TLS knows: the faults of its certificates, and for balancers that pass TLS
 * through, its certificates and access rules (doc/internals/protocol.md#reports). Reports are only displayed, so
 * routing and alerts do not depend on them. */
#ifndef CONTROL_MONITORING_MEMBER_REPORTS_MEMBER_REPORTS_H
#define CONTROL_MONITORING_MEMBER_REPORTS_MEMBER_REPORTS_H

#include "control/cluster/cluster.h"
#include "control/monitoring/member_reports/format.h"

struct member_reports;
struct problems;
struct process;
struct servers;

/* How far this node's next report has been written. It starts zeroed. */
struct report_cursor {
	enum report_kind kind;
	void *state; /* for free() */
	size_t listener, row;
};

struct member_reports_deps {
	const struct process *process;
	struct cluster *cluster;
	struct servers *servers;
	/* Appends a few entries of at->kind. Returns false after the last one. */
	bool (*write)(void *arg, struct report_cursor *at, struct textbuf *out);
	void *arg;
};

/* member_reports_free() accepts NULL. */
struct member_reports *member_reports_new(const struct member_reports_deps *deps);
void member_reports_free(struct member_reports *r);

/* Continues to write this node's report, and publishes it when it is done. Call it once a second. */
void member_reports_tick(struct member_reports *r);

/* Lists the other members' certificate faults, except those that this node has too. */
void member_reports_problems(struct member_reports *r, struct problems *list);

/* Returns the member that terminates TLS at a server's address, which may be this node, or NULL. */
const struct cluster_member *member_reports_node_at(
	const struct member_reports *r, const struct addr *server);

struct members_behind {
	const struct cluster_member *all[GOSSIP_MEMBERS_MAX];
	size_t n;
};

/* Returns the other live members to which this node passes TLS through. */
struct members_behind member_reports_behind(const struct member_reports *r);

/* Returns a member's entries, which are valid until the loop runs again. A member that is not live has none. */
struct span member_reports_of(const struct member_reports *r, const struct cluster_member *m);

/* Returns the JSON text of a member's access entry or REPORT_COMPLETE entry, or NULL. */
const char *member_reports_find(struct member_reports *r, const struct cluster_member *m,
	enum report_kind kind, const char *key);

#endif
