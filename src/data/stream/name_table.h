/* Interned pairs of SNI name and first ALPN protocol. A connection stores a pointer instead of
 * up to 287 bytes. */
#ifndef DATA_STREAM_NAME_TABLE_H
#define DATA_STREAM_NAME_TABLE_H

#include "base/list.h"
#include "data/upstream/balancer.h"

#include <stdint.h>

enum { NAME_TABLE_KEY_BYTES = 16, NAME_TABLE_SLOTS = 1024, NAME_TABLE_RECENT = 64 };

struct name_pair {
	struct name_pair *next; /* in the hash bucket */
	struct list unused;	/* in the eviction list while unreferenced */
	uint64_t hash;
	struct balancer_host host; /* refers to `text` */
	uint32_t users;
	uint8_t text[]; /* the name, then the protocol */
};

struct name_table {
	struct name_pair **slots;
	uint64_t
		recent[NAME_TABLE_RECENT]; /* by name length: the last hash, which is tried first */
	struct list unused;
	unsigned n_unused;
	uint8_t key[NAME_TABLE_KEY_BYTES];
};

/* Returns false if out of memory. The hash key must be secret, because clients choose the names. */
bool name_table_init(struct name_table *table, const uint8_t key[NAME_TABLE_KEY_BYTES]);

/* Frees the table. No pair may be referenced. */
void name_table_release(struct name_table *table);

/* Returns a reference, or NULL if out of memory. Each string has at most 255 bytes. */
struct name_pair *name_table_get(struct name_table *table, struct span name, struct span alpn);

/* Drops a reference. Accepts NULL. */
void name_table_put(struct name_table *table, struct name_pair *pair);

static inline struct span name_pair_sni(const struct name_pair *pair)
{
	return pair ? pair->host.name : span_of(NULL, 0);
}

static inline struct span name_pair_alpn(const struct name_pair *pair)
{
	return pair ? pair->host.alpn : span_of(NULL, 0);
}

#endif
