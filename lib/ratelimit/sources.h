/*
 * Per-client connection and rate limits, exact across threads. The table has a fixed size, is
 * lock-free, and allocates only in sources_new(). A source is identified by a non-zero, keyed
 * 64-bit hash of its address. The key is secret, so that an attacker cannot force collisions.
 *
 *         if (sources_enter(s, hash, now, &limit) == SOURCES_OK)
 *                 … and when that connection ends: sources_leave(s, hash);
 */
#ifndef RATELIMIT_SOURCES_H
#define RATELIMIT_SOURCES_H

#include "base/mono.h"
#include "base/span.h"

#include <stddef.h>
#include <stdint.h>

struct sources;

struct sources_limit {
	uint32_t max_connections; /* concurrent connections; 0: no limit */
	uint32_t count;		  /* new connections or requests per per_us; 0: no limit */
	uint64_t per_us;
	uint32_t burst; /* token bucket size; 0: the same as count */
};

enum sources_verdict {
	SOURCES_OK,	  /* counted: sources_leave must follow */
	SOURCES_TOO_MANY, /* max_connections reached; nothing changed */
	SOURCES_TOO_FAST, /* bucket empty; nothing changed */
	/* table full: admitted but not counted, so do not call sources_leave */
	SOURCES_OK_UNTRACKED,
};

/*
 * Creates a table for max_sources live sources, at 37 to 73 bytes each. Sets fill unevenly, so at
 * capacity up to 1 % of sources are untracked. Returns NULL if out of memory.
 */
struct sources *sources_new(size_t max_sources);
void sources_free(struct sources *s); /* NULL is allowed */

/*
 * Checks and counts a new connection. Any thread. A rate-limited connection is counted briefly
 * before it is refused. That is harmless, because its empty bucket refuses the others anyway.
 */
enum sources_verdict sources_enter(
	struct sources *s, uint64_t hash, struct mono now, const struct sources_limit *limit);

/* Uncounts a connection for which sources_enter() returned SOURCES_OK. Any thread. */
void sources_leave(struct sources *s, uint64_t hash);

/*
 * Takes one token for a request, ignoring max_connections. Do not call sources_leave(), and do not
 * use the same table for connections. On SOURCES_TOO_FAST, *ret_wait_us is the time to the next
 * token.
 */
enum sources_verdict sources_take(struct sources *s, uint64_t hash, struct mono now,
	const struct sources_limit *limit, uint64_t *ret_wait_us);

/*
 * Deducts n tokens that another node granted under the same limit. The bucket may go into debt by
 * its own size. Two saturated nodes then grant half the rate each, and no client is blocked for
 * longer than two refills.
 */
void sources_charge(struct sources *s, uint64_t hash, struct mono now,
	const struct sources_limit *limit, uint32_t n);

/* Returns the buckets that are not full as malloc'd bytes, or NULL if out of memory. */
uint8_t *sources_save(const struct sources *s, struct mono now, size_t *ret_n);

/* Merges saved buckets into a table of any size; the emptier bucket wins. Both tables must use the
 * same hash key and clock. Other threads may use the table meanwhile. */
void sources_restore(struct sources *s, struct span saved);

#endif
