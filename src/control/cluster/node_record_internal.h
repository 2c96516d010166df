/* Encodes CLUSTER_RECORD_NODE: a node's key ids, configuration digest, flags and public addresses. Each
 * field has a type byte and a length byte. Unknown fields are skipped. */
#ifndef CONTROL_CLUSTER_NODE_RECORD_INTERNAL_H
#define CONTROL_CLUSTER_NODE_RECORD_INTERNAL_H

#include "base/span.h"
#include "control/cluster/cluster.h"
#include "seal/ring.h"

enum { CLUSTER_NODE_BYTES_MAX = 320 };

struct cluster_node {
	bool has_digest;
	uint64_t digest, common_digest;
	uint64_t sections_digest; /* see config/sections.h; 0: none */
	uint64_t shared,
		revision; /* hashes of the shared name and of the running revision's id; 0: none */
	uint32_t flags;	  /* enum cluster_flag */
	uint32_t active;  /* the sending key; 0 with no keys means unknown */
	size_t n_keys;
	uint32_t keys[SEAL_KEYS_MAX];
	struct cluster_public_addresses public_addresses;
};

size_t cluster_node_encode(const struct cluster_node *n, uint8_t ret[CLUSTER_NODE_BYTES_MAX]);

/* Returns false if `body` is malformed. */
bool cluster_node_decode(struct span body, struct cluster_node *ret);

/* Tests whether two nodes have the same configuration, with its sections in another order. */
bool cluster_differs_only_in_order(const struct cluster_node *a, const struct cluster_node *b);

bool cluster_node_holds(const struct cluster_node *n, uint32_t key);

#endif
