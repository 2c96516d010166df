/* Finds a worker's connections by connection ID. Clients choose some IDs, so the hash is keyed. */
#ifndef DATA_HTTP3_IDS_H
#define DATA_HTTP3_IDS_H

#include "base/list.h"
#include "base/span.h"

/* A hash table of connection IDs. Starts zeroed. */
struct http3_ids {
	struct http3_id **buckets;
	size_t n_buckets, n;
	uint8_t key[16];
};

/* Adds an ID of at most 20 bytes. `owner` is the connection's list of IDs, and stands for the
 * connection. Returns false if the ID is taken or memory is short. */
bool http3_ids_add(struct http3_ids *ids, struct span id, struct list *owner);

/* Returns the ID's owner, or NULL. */
struct list *http3_ids_find(const struct http3_ids *ids, struct span id);

/* Remove one connection ID of an owner, if it has that ID, or all of its IDs. */
void http3_ids_remove(struct http3_ids *ids, struct span id, const struct list *owner);
void http3_ids_remove_all(struct http3_ids *ids, struct list *owner);

/* Frees an empty table. */
void http3_ids_release(struct http3_ids *ids);

#endif
