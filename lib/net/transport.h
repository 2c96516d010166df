/* Reads a TCP connection's round-trip time and retransmissions from TCP_INFO. Any thread. */
#ifndef NET_TRANSPORT_H
#define NET_TRANSPORT_H

#include <stdbool.h>
#include <stdint.h>

struct transport {
	uint32_t round_trip_us; /* smoothed (RFC 6298) */
	uint32_t segments;	/* segments sent, including retransmissions */
	uint32_t retransmitted;
};

/* Reads the statistics. Returns false if there is no measurement yet. */
bool transport_read(int fd, struct transport *ret);

#endif
