/* Turns the cluster's membership into the servers of backends with `members`, and into the sources
 * of accept_proxy = ["cluster"]. A member counts until it is forgotten, but its servers are down
 * while it is stopped or dead. After `leave` it is no server, and once it has exited no source.
 *
 * What was learned is kept in state_dir (roster.h). After a restart or an upgrade it applies from
 * the first connection, and lets the node find the cluster while its configured peers are down. */
#ifndef CONTROL_ROUTING_MEMBER_SERVERS_MEMBER_SERVERS_H
#define CONTROL_ROUTING_MEMBER_SERVERS_MEMBER_SERVERS_H

#include "control/core/process.h"
#include "control/routing/member_servers/roster.h"

struct member_servers;
struct problems;

struct member_servers_deps {
	struct event_base *base;
	const struct process *process;
	struct load *load;
	struct event_log *event_log;
	struct workers *workers;
	struct store *store;
	struct servers *servers;
	struct cluster *cluster;
	struct overrides *overrides;
	struct announcements *announcements;
	struct checks *const *checks; /* opens later, before the first tick */
};

/* Loads and applies the saved addresses. Call before state_load(). Returns NULL if out of memory. */
struct member_servers *member_servers_new(const struct member_servers_deps *deps);

/* Accepts NULL, as does member_servers_add_seeds(). */
void member_servers_free(struct member_servers *m);

/* Applies changes of the members and their announcements. */
void member_servers_refresh(struct member_servers *m);

/* Refreshes, and looks for lost members (lost_members.h). Call once a second. */
void member_servers_tick(struct member_servers *m);

/* Applies a new configuration. Call within a batch, and then apply the overrides. */
void member_servers_configure(struct member_servers *m);

/* Reports the balancers that are trusted by their address. */
void member_servers_report_problems(const struct member_servers *m, struct problems *list);

/* Iterates over the remembered nodes that have not responded since this node started, in a cluster with
 * public addresses. It has no voters, which otherwise tell who is missing. Start with *cursor = 0. Accepts
 * NULL, and returns NULL at the end. The result is valid until the loop runs again. */
const struct roster_entry *member_servers_next_unheard(
	const struct member_servers *m, size_t *cursor);

/* Returns the cluster address of such a node, or NULL. */
const struct addr *member_servers_find_unheard(const struct member_servers *m, const char *node);

/* Appends the remembered nodes' cluster addresses to the `n` in `addrs`. Returns the new number. */
size_t member_servers_add_seeds(
	const struct member_servers *m, struct addr *addrs, size_t n, size_t max);

#endif
