/* The socket calls of connection mirroring. Any thread. */
#ifndef NET_REPAIR_H
#define NET_REPAIR_H

#include <stdbool.h>
#include <stdint.h>

/* What a TCP socket has negotiated with its peer. */
struct repair_info {
	uint32_t mss; /* for sending, as the MSS option would state it */
	uint8_t peer_scale, local_scale;
	bool has_timestamps, has_sack;
	bool is_established; /* neither side has sent a FIN */
};

/* Returns false on failure. */
bool repair_read(int fd, struct repair_info *ret);

/* Sets the MSS of a socket before it connects, and its priority unless that is 0. */
void repair_match_client(int fd, uint32_t mss, uint32_t priority);

/* Returns the number of received bytes that have not been read. */
uint32_t repair_unread(int fd);

/* Makes an established socket send a window probe before this call returns. Needs CAP_NET_ADMIN. */
bool repair_probe(int fd);

#endif
