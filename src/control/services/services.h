/* Announces this node's listeners and hosts to the cluster, and gives the workers a directory of
 * the nodes that can serve each host (doc/internals/protocol.md#services). Returned pointers are
 * valid until the control loop runs again. */
#ifndef CONTROL_SERVICES_SERVICES_H
#define CONTROL_SERVICES_SERVICES_H

#include "base/span.h"
#include "net/addr.h"

struct certs;
struct cluster;
struct cluster_member;
struct event_base;
struct problems;
struct process;
struct servers;
struct services;
struct snapshot;
struct textbuf;

struct services_deps {
	struct event_base *base;
	const struct process *process;
	struct cluster *cluster;
	struct servers *servers;
	/* Returns the certificates of the listener at this index, or NULL without TLS. */
	const struct certs *(*certs_of)(void *arg, size_t listener);
	/* Optional. An announcement, which may be this node's, arrived, changed or was withdrawn. */
	void (*changed)(void *arg);
	void *arg;
};

/* Returns NULL if out of memory. services_free() accepts NULL. */
struct services *services_new(const struct services_deps *deps);
void services_free(struct services *s);

/* Schedules a new announcement. Call it after each snapshot. */
void services_refresh(struct services *s);

/* Write the announcements that count for routing, and route by them in a new process. Its workers
 * accept before it is a member and can fetch any. */
void services_save(const struct services *s, struct textbuf *out);
void services_restore(struct services *s, struct span saved);

/* How to reach a member's listener. */
struct services_endpoint {
	struct addr addr; /* for a wildcard bind, the member's gossip address with that port */
	bool has_tls, accepts_proxy;
};

enum services_lookup {
	SERVICES_UNKNOWN, /* no announcement: the member is starting, or runs an older release */
	SERVICES_ABSENT,  /* it has no listener of that name that this node can reach */
	SERVICES_FOUND,
};

/* Finds a listener of a member, which may be this node. A dead member keeps its announcement until
 * it restarts or is forgotten. */
enum services_lookup services_find_listener(const struct services *s,
	const struct cluster_member *m, const char *name, struct services_endpoint *ret);

void services_report_problems(
	const struct services *s, const struct snapshot *v, struct problems *list);

/* Writes `show services`, in name order. */
void services_show(const struct services *s, bool as_json, struct textbuf *out);

struct services_verdict {
	unsigned serving, failing; /* the listeners whose routes name the host */
};

/* Writes a line for each listener in the cluster that terminates TLS or has a route for the
 * normalized name. */
struct services_verdict services_explain(
	const struct services *s, const char *name, struct textbuf *out);

#endif
