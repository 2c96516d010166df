/*
 * Shares rate limit usage between cluster nodes. Each node counts the requests that it admitted and
 * publishes the table's changed pages. It keeps a copy of every other node's table, and charges
 * each increase to its own token buckets.
 *
 * Pages carry totals, so loss, delay and duplication are harmless. Only the 261 recently busiest
 * keys are shared.
 *
 *         ledger_begin(&own);
 *         ledger_add(&own, limit, key, 3);
 *         while (ledger_next_page(&own, &page))
 *                 send(page, ledger_write(&own, page, buf));
 *         ...
 *         ledger_read(&copy, page, value, charge_bucket, arg);
 *
 * The first version received of a page is only a baseline, because its totals may be old. A node
 * therefore publishes all its empty pages at startup. A copy starts zeroed. Not thread-safe.
 */
#ifndef RATELIMIT_LEDGER_H
#define RATELIMIT_LEDGER_H

#include "base/span.h"

#include <stdbool.h>
#include <stdint.h>

enum {
	LEDGER_PAGES = 9,
	LEDGER_PAGE_ENTRIES = 29,
	LEDGER_ENTRIES = LEDGER_PAGES * LEDGER_PAGE_ENTRIES,
	LEDGER_ENTRY_BYTES = 16,
	LEDGER_PAGE_BYTES = 2 + LEDGER_PAGE_ENTRIES * LEDGER_ENTRY_BYTES, /* maximum size */
};

struct ledger_entry {
	uint64_t key;	/* hash of the client's identity; 0 if unused */
	uint32_t limit; /* ID of the rate limit, equal on all nodes */
	uint32_t total; /* requests admitted since the entry was created; may wrap */
	uint32_t heat;	/* recent requests, halved by ledger_cool(); unused in a copy */
};

struct ledger {
	struct ledger_entry entries[LEDGER_ENTRIES];
	uint16_t changed; /* local table: one bit per page to publish */
	uint16_t heard;	  /* copy of a peer's table: one bit per page received */
};

/* Empties the local table and marks every page for publishing. */
void ledger_begin(struct ledger *own);

/* Counts n admitted requests. A new key replaces the least busy one, unless that is busier. */
void ledger_add(struct ledger *l, uint32_t limit, uint64_t key, uint32_t n);

/* Halves the recent counts, so that idle keys can be replaced. Call it at regular intervals. */
void ledger_cool(struct ledger *l);

/* Finds a page that changed since it was last written, or returns false. */
bool ledger_next_page(const struct ledger *l, unsigned *ret_page);

/* Writes a page and returns its length. */
size_t ledger_write(struct ledger *l, unsigned page, uint8_t ret[LEDGER_PAGE_BYTES]);

/* Receives the number of further requests that another node admitted for a key. */
typedef void ledger_more_cb(void *arg, uint32_t limit, uint64_t key, uint32_t n);

/*
 * Updates the copy with another node's page, and calls `more` for each increase. An empty value
 * clears the page, as after a restart. Returns false and changes nothing if the page is malformed
 * or of another version.
 */
bool ledger_read(
	struct ledger *copy, unsigned page, struct span value, ledger_more_cb *more, void *arg);

#endif
