/* The state of disagreement.c and faults.c. */
#ifndef CONTROL_CLUSTER_FAULTS_INTERNAL_H
#define CONTROL_CLUSTER_FAULTS_INTERNAL_H

#include "control/cluster/digests.h"
#include "control/cluster/faults.h"
#include "net/addr.h"

#include <stdbool.h>

/* How one digest differs between this node and a member. */
struct cluster_difference {
	uint64_t value;	  /* this node's digest minus the member's; 0: equal */
	unsigned seconds; /* for which it has had this value */
	bool lasts;
};

struct cluster_comparison {
	uint64_t id;
	struct cluster_difference differences[CLUSTER_DIGESTS];
};

struct cluster_faults {
	unsigned unreached_s; /* seconds with datagrams from members, but no connection from one */
	struct cluster_digests own;
	struct cluster_comparison *comparisons; /* only for members that differ */
	size_t n_comparisons;
	uint64_t packets_in; /* at the last check */
	char unseen_voter[ADDR_TEXT_MAX];
	bool has_lost_address;
};

/* Checks for faults. Call once a second. */
void cluster_check_faults(struct cluster *cl);

/* Publishes this node's digests, and compares them with those of the live members. */
void cluster_compare_digests(struct cluster *cl);
void cluster_report_disagreements(struct cluster *cl, struct problems *list);

#endif
