/* Finds the lasting faults of a cluster whose heartbeats work: nodes that disagree, NAT between
 * members, members of a release that is too old, and the loss of this node's own address. */
#ifndef CONTROL_CLUSTER_FAULTS_H
#define CONTROL_CLUSTER_FAULTS_H

#include <stdint.h>

struct cluster;
struct problems;

/* Sets the voters that this node counts: their number, and a digest of their identities. A node that
 * takes no part in a quorum has none. `unseen` is the address of a voter that was never seen, or "". */
void cluster_set_voters(struct cluster *cl, unsigned n, uint64_t digest, const char *unseen);

/* Adds the current faults to `list`. */
void cluster_report_faults(struct cluster *cl, struct problems *list);

#endif
