/* Decides which members may send PROXY headers, and to which listeners this node signs them. */
#ifndef CONTROL_ROUTING_MEMBER_SERVERS_PROXIES_INTERNAL_H
#define CONTROL_ROUTING_MEMBER_SERVERS_PROXIES_INTERNAL_H

#include "control/cluster/cluster.h"
#include "control/routing/member_servers/member_servers.h"
#include "control/routing/member_servers/roster.h"
#include "gossip/gossip.h"
#include "runtime/proxy_trust.h"

enum { PROXIES_KEYS_MAX = PROXY_TRUST_KEYS_MAX / 2 };

struct proxies {
	const struct member_servers_deps *deps;
	const struct roster *roster;
	uint32_t key_ids[PROXIES_KEYS_MAX];
	size_t n_keys, n_retired;
	struct proxyproto_key keys[PROXY_TRUST_KEYS_MAX]; /* the current keys, then retired ones */
	struct mono retired_until;
	struct mono unsigned_until; /* its own version 1 headers may still arrive until then */
	bool is_stale;		    /* memory ran out, so the workers have an older table */
	struct proxies_lease {
		uint64_t id;
		struct mono until;
	} leases[GOSSIP_MEMBERS_MAX]; /* of removed members that are still running */
};

/* Borrows both arguments. The roster is the saved one, and later the current one. */
void proxies_init(
	struct proxies *p, const struct member_servers_deps *deps, const struct roster *roster);

/* Records that a removed member has reported that it is still running. */
void proxies_note_running(struct proxies *p, uint64_t id);

/* Tests whether a member has left by the `leave` command and has exited. */
bool proxies_is_former(const struct proxies *p, const struct cluster_member *node);

/* Adds the entries of a current member to the next roster. */
void proxies_collect(
	const struct proxies *p, struct roster *next, const struct cluster_member *node);

/* Follows the cluster's keys. Returns whether proxies_apply() is due. */
bool proxies_update_keys(struct proxies *p);

/* Gives the workers and the health checks a new table. Call within a batch. */
void proxies_apply(struct proxies *p);

/* Announces whether this node signs all its headers. Returns whether that has changed. */
bool proxies_announce(struct proxies *p);

void proxies_report_problems(const struct proxies *p, struct problems *list);

#endif
