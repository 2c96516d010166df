/* A node's recent failures by kind, in a table of fixed size. No clock or I/O. */
#ifndef CONTROL_MONITORING_FAILURES_TABLE_H
#define CONTROL_MONITORING_FAILURES_TABLE_H

#include "base/wire.h"
#include "runtime/failure.h"

enum {
	FAILURE_KINDS_MAX = 256,
	FAILURE_RECENT_S = 300, /* the period of failure_row.recent */
	FAILURE_KEPT_S = 3600,	/* a kind is dropped this long after its last failure */
	FAILURE_MINUTES = FAILURE_RECENT_S / 60 + 1,
};

/* One kind of failure, as it is at one moment. */
struct failure_row {
	struct failure failure;
	uint32_t recent;
	uint64_t first_age_ms, last_age_ms;
	bool is_before_reload; /* the node has loaded a configuration since the last one */
	bool is_fault;	       /* its node fails too many requests; failures.c sets this */
};

struct failure_entry {
	struct failure failure; /* count 0: the slot is free */
	uint64_t first_ms, last_ms;
	uint32_t by_minute[FAILURE_MINUTES];
	uint32_t generation;
	uint8_t pool;
	bool is_logged;
};

/* A zeroed table is empty. Times are milliseconds of any steady clock. */
struct failure_table {
	uint32_t generation; /* the owner keeps this current */
	struct failure_entry entries[FAILURE_KINDS_MAX];
};

/* Counts f->count failures, and returns their entry. Entries form four pools, by whether a route
 * names the host and whether the client is at fault. A full table drops the oldest entry of the
 * largest pool, so a flood in one pool leaves each other pool a quarter of the table. */
struct failure_entry *failure_table_add(
	struct failure_table *t, const struct failure *f, uint64_t now_ms);

/* Counts the failures of an earlier process, which has logged them. */
void failure_table_add_old(
	struct failure_table *t, const struct failure *f, uint64_t now_ms, uint64_t age_ms);

/* Reads a slot. Returns false if it is free or has expired. */
bool failure_table_row(
	const struct failure_table *t, size_t slot, uint64_t now_ms, struct failure_row *ret);

/* Appends a row in the format of doc/internals/protocol.md. Writes nothing and returns false if it
 * does not fit. In an empty writer of FAILURE_ROW_ROOM bytes, it shortens the row instead. */
enum { FAILURE_ROW_ROOM = 460 };
bool failure_row_write(struct wire_writer *w, const struct failure_row *row);

/* Reads a row. Returns false at the end, or if the row is malformed. */
bool failure_row_read(struct wire_reader *r, struct failure_row *ret);

#endif
