/* The parts of identity.c and removal.c that cluster.c drives. */
#ifndef CONTROL_CLUSTER_IDENTITY_INTERNAL_H
#define CONTROL_CLUSTER_IDENTITY_INTERNAL_H

#include "control/cluster/identity.h"
#include "control/cluster/identity_file_internal.h"

struct cluster_identity {
	struct identity_file file;
	char text[IDENTITY_TEXT_SIZE]; /* as last written */
	uint64_t previous_epoch;       /* as stored before this start */
	uint64_t former_id;	       /* this node before a rename; 0: none */
	bool is_in_key_file;	       /* the id is, so other members cannot change it */
	bool is_removed;	       /* by `leave`, in this run or an earlier one */
	bool is_silent;		       /* in an earlier run, so it neither sends nor receives */
	bool has_yielded;	       /* as last logged */
};

/* Returns when `aegisctl cluster join` last ran, which touches cluster.conf beside `keys`, or 0. Any
 * thread. */
uint64_t cluster_identity_joined_ns(const char *keys);

/* Reads the identity, and sets the state of another cluster aside. Call before any state is read.
 * Logs an error and returns false if that state would stay in use. */
bool cluster_identity_open(struct cluster *cl);

/* Publishes and saves changes. Call at the start and once a second. */
void cluster_identity_tick(struct cluster *cl);

/* Saves the file if it has changed. */
void cluster_identity_save(struct cluster *cl);

/* Tells all nodes that a node is removed, up to this epoch. */
void cluster_removal_record(
	struct cluster *cl, uint64_t id, uint64_t epoch, const struct gossip_addr *addr);

/* Forgets the removed nodes that have exited, and keeps this node's own item true. */
void cluster_removal_tick(struct cluster *cl);

#endif
