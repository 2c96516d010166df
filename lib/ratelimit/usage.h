/*
 * Shares rate limit usage between cluster nodes. Each node counts the requests that it admitted and
 * publishes the table's changed pages. It keeps a copy of every other node's table, and charges
 * each increase to its own token buckets.
 *
 * Pages carry totals, so loss, delay and duplication are harmless. Only the 261 recently busiest
 * keys are shared.
 *
 *         usage_begin(&own);
 *         usage_add(&own, limit, key, 3);
 *         while (usage_next_page(&own, &page))
 *                 send(page, usage_write(&own, page, buf));
 *         ...
 *         usage_read(&copy, page, value, charge_bucket, arg);
 *
 * The first version received of a page is only a baseline, because its totals may be old. A node
 * therefore publishes all its empty pages at startup. A copy starts zeroed. Not thread-safe.
 */
#ifndef RATELIMIT_USAGE_H
#define RATELIMIT_USAGE_H

#include "base/span.h"

#include <stdbool.h>
#include <stdint.h>

enum {
	USAGE_PAGES = 9,
	USAGE_PAGE_ENTRIES = 29,
	USAGE_ENTRIES = USAGE_PAGES * USAGE_PAGE_ENTRIES,
	USAGE_ENTRY_BYTES = 16,
	USAGE_PAGE_BYTES = 2 + USAGE_PAGE_ENTRIES * USAGE_ENTRY_BYTES, /* maximum size */
};

struct usage_entry {
	uint64_t key;	 /* hash of the client's identity; 0 if unused */
	uint32_t limit;	 /* ID of the rate limit, equal on all nodes */
	uint32_t total;	 /* requests admitted since the entry was created; may wrap */
	uint32_t recent; /* recent requests, halved by usage_decay(); unused in a copy */
};

struct usage {
	struct usage_entry entries[USAGE_ENTRIES];
	uint16_t changed;  /* local table: one bit per page to publish */
	uint16_t received; /* copy of a peer's table: one bit per page received */
};

/* Empties the local table and marks every page for publishing. */
void usage_begin(struct usage *own);

/* Counts n admitted requests. A new key replaces the least busy one, unless that is busier. */
void usage_add(struct usage *l, uint32_t limit, uint64_t key, uint32_t n);

/* Halves the recent counts, so that idle keys can be replaced. Call it at regular intervals. */
void usage_decay(struct usage *l);

/* Finds a page that changed since it was last written, or returns false. */
bool usage_next_page(const struct usage *l, unsigned *ret_page);

/* Writes a page and returns its length. */
size_t usage_write(struct usage *l, unsigned page, uint8_t ret[USAGE_PAGE_BYTES]);

/* Receives the number of further requests that another node admitted for a key. */
typedef void usage_more_cb(void *arg, uint32_t limit, uint64_t key, uint32_t n);

/*
 * Updates the copy with another node's page, and calls `more` for each increase. An empty value
 * clears the page, as after a restart. Returns false and changes nothing if the page is malformed
 * or of another version.
 */
bool usage_read(
	struct usage *copy, unsigned page, struct span value, usage_more_cb *more, void *arg);

#endif
