/* Finds the lasting faults of a cluster whose heartbeats work: nodes that disagree, NAT between
 * members, members of a release that is too old, and the loss of this node's own address. */
#ifndef CONTROL_CLUSTER_FAULTS_H
#define CONTROL_CLUSTER_FAULTS_H

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct cluster_member;
struct problems;

/* Sets the voters that this node counts: their number, and a digest of their identities. A node that
 * takes no part in a quorum has none. `unseen` is the address of a voter that was never seen, or "". */
void cluster_set_voters(struct cluster *cl, unsigned n, uint64_t digest, const char *unseen);

/* Tests whether `member_nat` is listed for this member, which may be this node. Problems that follow from
 * it must give no advice of their own. */
bool cluster_is_behind_nat(struct cluster *cl, const struct cluster_member *m);

/* Tests whether a member has recently told this node that it is behind NAT. That member runs, even if its
 * heartbeats cannot arrive. */
bool cluster_member_sees_nat(const struct cluster *cl, const struct cluster_member *m);

/* Adds the current faults to `list`. */
void cluster_report_faults(struct cluster *cl, struct problems *list);

#endif
