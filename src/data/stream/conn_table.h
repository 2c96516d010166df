/* Allocates passthrough connections from slabs and iterates over them. Slabs are kept until
 * release. */
#ifndef DATA_STREAM_CONN_TABLE_H
#define DATA_STREAM_CONN_TABLE_H

#include "base/asan.h"

#include <stdbool.h>
#include <stdint.h>

struct conn;
struct conn_table_slab;

struct conn_table {
	struct conn_table_slab *slabs;
	struct conn *free;
	uint32_t open;
	struct conn_table_slab *walk; /* the next slab to visit; NULL: the first */
	uint32_t n_slabs, walk_left;
	struct asan_quarantine quarantine;
};

/* Returns a zeroed connection in STEP_INSPECT, or NULL if out of memory. */
struct conn *conn_table_alloc(struct conn_table *cs);
void conn_table_free(struct conn_table *cs, struct conn *c);

/* Frees the slabs. No connection may be open. */
void conn_table_release(struct conn_table *cs);

/* Visits each open connection until the callback returns false. The callback may finish only the
 * connection that it is given. */
typedef bool conn_table_cb(struct conn *c, void *arg);
void conn_table_each(struct conn_table *cs, conn_table_cb *cb, void *arg);

enum { CONN_TABLE_STEP = 64 };

/* Iterate in batches of CONN_TABLE_STEP, visiting every connection that stays open. A new walk
 * continues from the previous position. conn_table_walk() returns false when done. */
void conn_table_walk_begin(struct conn_table *cs);
bool conn_table_walk(struct conn_table *cs, conn_table_cb *cb, void *arg);

#endif
