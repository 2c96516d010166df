/* An estimate of the memory that a connection or request (the holder) holds. Estimates are made
 * only near limits.memory, and only rank the holders: the total is measured
 * (runtime/memory_limit.h). */
#ifndef DATA_IO_HOLDING_H
#define DATA_IO_HOLDING_H

#include "base/mono.h"

/* What a holder waits for. The value caps the milliseconds without progress that its score counts,
 * so that a quiet tunnel does not rank like a stalled download. */
enum holding_state {
	HOLDING_QUIET = 64,	/* nothing: a tunnel or an event stream without unsent data */
	HOLDING_WAITING = 1024, /* a server's response, or a client's next request */
	HOLDING_STALLED = 4096, /* a peer that should be sending or reading */
};

enum {
	HOLDING_MOVING_MS = 8, /* added to every wait, so that busy holders rank by size */
	HOLDING_TLS_BYTES = 16 << 10,
	HOLDING_HANDSHAKE_BYTES = 48 << 10,
};

struct holding {
	uint64_t bytes;
	uint64_t score; /* bytes times milliseconds */
};

static inline struct holding holding_of(
	uint64_t bytes, uint64_t silent_ms, enum holding_state state)
{
	uint64_t ms = silent_ms < (uint64_t)state ? silent_ms : (uint64_t)state;

	return (struct holding){bytes, bytes * (ms + HOLDING_MOVING_MS)};
}

static inline struct holding holding_sum(struct holding a, struct holding b)
{
	return (struct holding){a.bytes + b.bytes, a.score + b.score};
}

/* Returns the milliseconds that the score counts for each byte. */
static inline uint64_t holding_ms(struct holding h)
{
	return h.bytes > 0 ? h.score / h.bytes : 0;
}

#endif
