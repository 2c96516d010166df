/* Relays bytes in both directions, by copying small messages and splicing bulk data. Each
 * direction buffers at most one read or one pipe. TCP urgent data is not supported. */
#ifndef DATA_STREAM_TUNNEL_H
#define DATA_STREAM_TUNNEL_H

#include "data/stream/conn.h"

enum tunnel_state {
	TUNNEL_OPEN,  /* wait for events */
	TUNNEL_YIELD, /* more work is left for the next iteration */
	TUNNEL_ENDED, /* both sides closed and all data is delivered */
	TUNNEL_CLIENT_RESET,
	TUNNEL_SERVER_RESET,
	TUNNEL_NO_RESPONSE, /* the server closed before its first byte */
	TUNNEL_NO_MEMORY,
};

enum tunnel_state tunnel_run(struct conn *c);

/* Retries blocked sends at the idle timeout, and returns true on progress. The kernel reports
 * writability only when a third of the buffer is free, which can take a slow reader longer. */
bool tunnel_finds_room(struct conn *c);

/* Queues client bytes that were read before the tunnel started. Returns false if out of memory. */
bool tunnel_hold(struct conn *c, struct span bytes);

/* Returns the number of bytes from a side that the other socket has not accepted yet. */
size_t tunnel_unsent(const struct conn *c, unsigned from);

/* Frees the unsent data. */
void tunnel_release(struct conn *c);

#endif
