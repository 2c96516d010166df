/* Which cluster this node and its state directory belong to, and which nodes no longer belong to it
 * (doc/internals/membership.md#identities). */
#ifndef CONTROL_CLUSTER_IDENTITY_H
#define CONTROL_CLUSTER_IDENTITY_H

#include "control/cluster/cluster.h"

struct problems;

/* Notes the peers and VIPs of a reloaded configuration. */
void cluster_identity_configure(struct cluster *cl, const struct config_cluster *conf);

/* Returns the cluster's id, or 0 without a cluster. */
uint64_t cluster_identity(const struct cluster *cl);

/* Tests whether this node has left permanently, or has yielded to another node of its name. It must
 * then hold no VIP. */
bool cluster_is_outside(const struct cluster *cl);

/* Records that this node is removed. Call after cluster_leave_for_good(), unless it remains a voter.
 * The other nodes forget it once it has exited, and it does not rejoin at its next start. */
void cluster_remove_self(struct cluster *cl);

/* Lets the next start rejoin. Returns false if this node has not left. */
bool cluster_allow_rejoin(struct cluster *cl);

/* Tests whether a node was removed by `leave`, `forget` or a rename, and has not returned. */
bool cluster_is_removed(const struct cluster *cl, uint64_t id);

/* Tests whether a report of the whole cluster that covers the last `window_s` seconds must name this member as
 * missing, because it is down. A removed member never counts, and a stopped one only if it ran in that time. A dead
 * one always does, because it may still be serving behind a partition. */
bool cluster_is_absent(const struct cluster *cl, const struct cluster_member *m, unsigned window_s);

/* Tests whether a removed node had this cluster address. */
bool cluster_is_removed_address(const struct cluster *cl, const struct addr *addr);

/* Counts the removed nodes that are still on record. */
size_t cluster_count_removed(const struct cluster *cl);

/* Reports duplicate nodes, and that this node has left. */
void cluster_report_identity(const struct cluster *cl, struct problems *list);

#endif
