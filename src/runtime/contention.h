/* Remembers which limits have recently kept a client out, so that any worker can end the stalled
 * requests that occupy them. A note can displace that of another limit, which the next client repeats.
 * Any thread. */
#ifndef RUNTIME_CONTENTION_H
#define RUNTIME_CONTENTION_H

#include "base/mono.h"

#include <stdatomic.h>

enum { CONTENTION_NOTES = 256 };

/* A limit's key is one of these, or the secret hash by which the limit counts its clients. */
#define CONTENTION_NODE UINT64_C(1) /* limits.connections and descriptors */

static inline uint64_t contention_backend_key(uint16_t slot)
{
	return UINT64_C(1) << 32 | slot;
}

static inline uint64_t contention_server_key(uint32_t id)
{
	return UINT64_C(2) << 32 | id;
}

/* Starts zeroed. */
struct contention {
	_Atomic uint64_t
		_notes[CONTENTION_NOTES]; /* 24 bits of the key's hash, 8 of demand, the second */
};

/* Notes that the limit keeps a client out. */
void contention_note(struct contention *c, uint64_t key, struct mono now);

/* Tests for a note within this time, which is rounded up to the next second. */
bool contention_is_recent(
	const struct contention *c, uint64_t key, struct mono now, uint64_t within_ms);

/* Notes that one more client needs a slot of the limit. */
void contention_add_demand(struct contention *c, uint64_t key, struct mono now, uint64_t within_ms);

/* Takes the recent demand of one client, so that it costs only one stalled request. Returns false if
 * there is none. */
bool contention_take_demand(
	struct contention *c, uint64_t key, struct mono now, uint64_t within_ms);

#endif
