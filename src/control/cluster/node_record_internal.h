/* Encodes CLUSTER_RECORD_NODE: a node's key ids and configuration digest. Each field has a type
 * byte and a length byte. Unknown fields are skipped. */
#ifndef CONTROL_CLUSTER_NODE_RECORD_INTERNAL_H
#define CONTROL_CLUSTER_NODE_RECORD_INTERNAL_H

#include "base/span.h"
#include "seal/ring.h"

enum { CLUSTER_NODE_BYTES_MAX = 128 };

struct cluster_node {
	bool has_digest;
	uint64_t digest, common_digest;
	uint32_t active; /* the sending key; 0 with no keys means unknown */
	size_t n_keys;
	uint32_t keys[SEAL_KEYS_MAX];
};

size_t cluster_node_encode(const struct cluster_node *n, uint8_t ret[CLUSTER_NODE_BYTES_MAX]);

/* Returns false if `body` is malformed. */
bool cluster_node_decode(struct span body, struct cluster_node *ret);

bool cluster_node_holds(const struct cluster_node *n, uint32_t key);

#endif
