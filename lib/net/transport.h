/* Reads a TCP connection's round-trip time and retransmissions from TCP_INFO, and sizes its buffers
 * by them. Any thread. */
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

/* Returns the time since the kernel last sent data, or UINT32_MAX if that is unknown. */
uint32_t transport_silent_ms(int fd);

enum transport_delivery {
	TRANSPORT_DELIVERED, /* no bytes are outstanding, or the socket is not TCP */
	TRANSPORT_PENDING,
	TRANSPORT_UNANSWERED, /* the peer's kernel has stopped responding to retransmissions */
};

/* Returns the state of the sent bytes. TRANSPORT_UNANSWERED needs `silent_ms` without any ACK. A full
 * backlog or a zero window never causes it. */
enum transport_delivery transport_read_delivery(int fd, uint32_t silent_ms);

/* The limit on a socket's unsent data. A connection that has carried less needs no limits. */
enum { TRANSPORT_BULK_BYTES = 128 << 10 };

/* Stops the receive buffer's growth if the peer is so near that a small window does not slow it. */
void transport_limit_unread(int fd);

#endif
