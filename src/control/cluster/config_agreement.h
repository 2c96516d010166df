/* Compares the configuration digests (config/digest.h) of live members that have the same role. */
#ifndef CONTROL_CLUSTER_CONFIG_AGREEMENT_H
#define CONTROL_CLUSTER_CONFIG_AGREEMENT_H

#include "control/cluster/cluster.h"

enum { CLUSTER_AGREEMENT_SIZE = 320 };

struct cluster_agreement {
	unsigned digests;   /* distinct digests; more than one is a mismatch */
	bool may_differ;    /* digests differ, which routing by host allows */
	bool is_incomplete; /* a list of sections has yet to arrive */
	/* For a mismatch: which nodes have which digest, and what differs. */
	char text[CLUSTER_AGREEMENT_SIZE];
	char differing_hosts
		[CLUSTER_AGREEMENT_SIZE]; /* those that `text` names, separated by spaces */
};

enum cluster_role {
	CLUSTER_ROLE_BALANCER,	  /* has VIPs */
	CLUSTER_ROLE_PASSTHROUGH, /* passes TLS through, without VIPs */
	CLUSTER_ROLE_BACKEND,
	CLUSTER_ROLES
};

/* Borrows this node's configuration until the next call, and publishes its digests. */
void cluster_set_config(struct cluster *cl, const struct config *c);

/* Tests whether a member is known to have no `shared` key. */
bool cluster_lacks_shared(struct cluster *cl, uint64_t id);

/* Returns the role's plural name, such as "balancers". */
const char *cluster_role_name(struct cluster *cl, enum cluster_role role);

/* Tests whether a member has public addresses. Visitors then reach the nodes without a balancer. */
bool cluster_has_public_member(struct cluster *cl);

enum cluster_role cluster_role_of(const struct cluster_member *m);

void cluster_agreement(struct cluster *cl, enum cluster_role role, struct cluster_agreement *ret);

/* Logs each role's result if it differs from the one remembered in `logged`, and offers this node's
 * sections while its role has a mismatch. */
void cluster_agreement_log(struct cluster *cl, char logged[CLUSTER_ROLES][CLUSTER_AGREEMENT_SIZE]);

#endif
