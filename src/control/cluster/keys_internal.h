/* Key rotation without losing a member. A new key is accepted at once. It is used for sending
 * once every live member has it. A removed key is dropped once no live member sends with it.
 *
 * A blocked step is logged with the blocking node and retried. An invalid file changes nothing. */
#ifndef CONTROL_CLUSTER_KEYS_INTERNAL_H
#define CONTROL_CLUSTER_KEYS_INTERNAL_H

#include "control/cluster/node_record_internal.h"
#include "seal/ring.h"

#include <stdbool.h>

struct cluster_keys;

struct cluster_keys_member {
	const char *name;
	const struct cluster_node *node; /* NULL until the member publishes its keys */
};

/* Takes ownership of `ring` on success. */
struct cluster_keys *cluster_keys_new(const char *path, struct seal_ring *ring);

/* Accepts NULL. */
void cluster_keys_free(struct cluster_keys *k);

/* Returns the keys in use, valid until the next cluster_keys_update(). */
const struct seal_ring *cluster_keys_ring(const struct cluster_keys *k);

/* Reads the file if it has changed. It may run on another thread, beside all functions but the next. */
void cluster_keys_read(struct cluster_keys *k);

/* Takes the result of cluster_keys_read(). On an error it logs and keeps the old keys. */
void cluster_keys_load(struct cluster_keys *k);

/* Applies as much of the key file as the live peers in `members` allow. Returns whether the ring
 * changed. */
bool cluster_keys_update(
	struct cluster_keys *k, const struct cluster_keys_member *members, size_t n_members);

/* Describes the part of the file that is not in effect, or returns "". */
const char *cluster_keys_pending(const struct cluster_keys *k);

#endif
