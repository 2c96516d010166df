/* Shares a queue of limited length among client addresses. A client may enter a full queue if another
 * address holds at least two entries more than its own. That address then loses an entry. Another
 * worker may own that entry, so the queue exceeds its limit until that worker has claimed the excess.
 *
 * All workers share both structs through relaxed atomics. They start zeroed. A key is a secret hash of
 * the address and the backend. Keys that collide in the table are counted together. */
#ifndef OVERLOAD_QUEUE_SHARES_H
#define OVERLOAD_QUEUE_SHARES_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { QUEUE_SHARES_COUNTERS = 65536 };

/* The entries by key, for all backends. */
struct queue_shares_table {
	_Atomic uint32_t _entries[QUEUE_SHARES_COUNTERS];
};

/* The state of one backend. */
struct queue_shares {
	_Atomic uint64_t _largest; /* the key with the most entries, as far as known */
	_Atomic uint32_t _excess;
};

/* Count an entry that joins or leaves the queue. */
void queue_shares_add(struct queue_shares *s, struct queue_shares_table *t, uint64_t key);
void queue_shares_remove(struct queue_shares_table *t, uint64_t key);

/* Makes `key` the largest if it has overtaken it, as happens when the largest shrinks. */
void queue_shares_compare(struct queue_shares *s, const struct queue_shares_table *t, uint64_t key);

/* Tests whether a client may enter the full queue, and if so counts it as excess. */
bool queue_shares_admit(struct queue_shares *s, const struct queue_shares_table *t, uint64_t key);

/* Finds the key that must lose an entry. Returns false if none must. */
bool queue_shares_find_excess(
	const struct queue_shares *s, const struct queue_shares_table *t, uint64_t *ret_key);

/* Reduces the excess by one, or returns false if there is none. Call it once for every entry that
 * leaves, and displace an entry only after it has returned true. */
bool queue_shares_claim_excess(struct queue_shares *s);

#endif
