/* Turns the cluster's membership into the servers of backends with `members`, and into the sources
 * of accept_proxy = ["cluster"]. A member counts until it is forgotten, even while it is down.
 *
 * What was learned is kept in state_dir (roster.h). After a restart or an upgrade it applies from
 * the first connection, and lets the node find the cluster while its configured peers are down. */
#ifndef CONTROL_MEMBERS_MEMBERS_H
#define CONTROL_MEMBERS_MEMBERS_H

#include "net/addr.h"

struct members;

struct members_deps {
	const struct process *process;
	struct store *store;
	struct cluster *cluster;
	struct services *services;
	struct servers *servers;
	struct overrides *overrides;
};

/* Loads and applies the saved addresses. Call before state_load(). Returns NULL if out of memory. */
struct members *members_new(const struct members_deps *deps);

/* Accepts NULL, as does members_add_seeds(). */
void members_free(struct members *m);

/* Applies changes of the members and their announcements. Also call it once a second. */
void members_refresh(struct members *m);

/* Applies a new configuration. Call within a batch, and then apply the overrides. */
void members_configure(struct members *m);

/* Appends the remembered nodes' cluster addresses to the `n` in `addrs`. Returns the new number. */
size_t members_add_seeds(const struct members *m, struct addr *addrs, size_t n, size_t max);

#endif
