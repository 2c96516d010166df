/* Announces this node's listeners and hosts to the cluster, and gives the workers a directory of
 * the nodes that can serve each host (doc/internals/protocol.md#services). Returned pointers are
 * valid until the control loop runs again. */
#ifndef CONTROL_ROUTING_ANNOUNCEMENTS_ANNOUNCEMENTS_H
#define CONTROL_ROUTING_ANNOUNCEMENTS_ANNOUNCEMENTS_H

#include "base/span.h"
#include "net/addr.h"

struct certs;
struct cluster;
struct cluster_member;
struct event_base;
struct problems;
struct process;
struct qsbr;
struct servers;
struct announcements;
struct snapshot;
struct store;
struct textbuf;

struct announcements_deps {
	struct event_base *base;
	const struct process *process;
	struct cluster *cluster;
	struct servers *servers;
	struct qsbr *snapshots;
	struct store *store;
	/* Returns the certificates of the listener at this index, or NULL without TLS. */
	const struct certs *(*certs_of)(void *arg, size_t listener);
	/* Test whether this node may not take over its VIPs, and its anycast addresses. Call
	 * announcements_refresh() when a result changes. */
	bool (*are_vips_barred)(void *arg);
	bool (*is_anycast_barred)(void *arg);
	/* Optional. An announcement, which may be this node's, arrived, changed or was withdrawn. */
	void (*changed)(void *arg);
	void *arg;
};

/* Returns NULL if out of memory. announcements_free() accepts NULL. */
struct announcements *announcements_new(const struct announcements_deps *deps);
void announcements_free(struct announcements *s);

/* Schedules a new announcement. Call it after each snapshot. */
void announcements_refresh(struct announcements *s);

/* Write the announcements that count for routing, and route by them in a new process. Its workers
 * accept before it is a member and can fetch any. */
void announcements_save(const struct announcements *s, struct textbuf *out);
void announcements_restore(struct announcements *s, struct span saved);

/* Drops the saved announcement of a member that has been down since before this node's start. Returns
 * whether there was one. */
bool announcements_forget(struct announcements *s, const char *node);

/* How to reach a member's listener. */
struct announcements_endpoint {
	struct addr addr; /* for a wildcard bind, the member's gossip address with that port */
	bool has_tls, accepts_proxy;
};

enum announcements_lookup {
	ANNOUNCEMENTS_UNKNOWN, /* no announcement: the member is starting */
	ANNOUNCEMENTS_ABSENT,  /* it has no listener of that name that this node can reach */
	ANNOUNCEMENTS_FOUND,
};

/* Finds a listener of a member, which may be this node. A dead member keeps its announcement until
 * it restarts or is forgotten. */
enum announcements_lookup announcements_find_listener(const struct announcements *s,
	const struct cluster_member *m, const char *name, struct announcements_endpoint *ret);

/* Tests whether this node routes a host without a certificate, while the member has one for it. A lack on
 * both sides does not count. */
bool announcements_lack_certificate_of(
	const struct announcements *s, const struct cluster_member *m);

void announcements_report_problems(
	const struct announcements *s, const struct snapshot *v, struct problems *list);

/* Writes `show services`, in name order. */
void announcements_show(const struct announcements *s, bool as_json, struct textbuf *out);

struct announcements_verdict {
	unsigned serving, failing; /* the listeners whose routes name the host */
	unsigned failing_here;	   /* those of `failing` that are this node's */
};

/* Writes a line for each listener in the cluster that terminates TLS or has a route for the
 * normalized name. */
struct announcements_verdict announcements_explain(
	const struct announcements *s, const char *name, struct textbuf *out);

/* Visits each bind address, which may be a wildcard, of the member's listeners with accept_proxy.
 * Returns false if the member has no valid announcement. */
bool announcements_each_proxy_bind(const struct announcements *s, const struct cluster_member *m,
	void (*visit)(void *arg, const struct addr *bind), void *arg);

#endif
