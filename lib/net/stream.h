/*
 * Non-blocking TCP system calls for the data path. Unless noted, functions return 0 or more on
 * success and a negative errno on failure, -EAGAIN if they would block. Any thread.
 */
#ifndef NET_STREAM_H
#define NET_STREAM_H

#include "net/addr.h"
#include "net/source.h"

#include <sys/types.h>

/* TCP keepalive timers. An idle time of 0 turns keepalive off. */
struct stream_keepalive {
	uint64_t idle_ms, interval_ms; /* rounded up to seconds */
	unsigned count;
};

/* NAT gateways and cloud firewalls forget an idle connection after as little as 4 minutes. */
extern const struct stream_keepalive stream_keepalive_default;

/* Sets a TCP socket's keepalive timers, or the defaults for NULL. Ignores errors. */
void stream_set_keepalive(int fd, const struct stream_keepalive *k);

/* Accepts a connection. It is close-on-exec and inherits the listener's options. */
int stream_accept(int listener, struct addr *ret_peer);

/* Returns whether a connection waits to be accepted. */
bool stream_can_accept(int listener);

/*
 * Starts a connection and returns the socket. Sends return -EAGAIN until it is established, or the
 * connect error. Returns -EMFILE if the descriptor would be `fd_end` or higher. TCP keepalive has
 * the default timers, also after stream_disconnect().
 *
 * The handshake's final ACK goes out with the first data. Later ACKs are delayed too, until
 * stream_quickack().
 */
int stream_connect(const struct addr *to, unsigned fd_end);

/* Returns a non-blocking socket for `to`, or a negative errno. See unix_addr_connect() for a UNIX socket. */
int stream_socket(const struct addr *to);

/* The two halves of stream_connect(), with a source address chosen by source_connect().
 * stream_begin() returns `fd`, or closes it on failure. */
int stream_open(const struct addr *to, unsigned fd_end);
int stream_begin(int fd, const struct source_list *from, uint32_t *turn, const struct addr *to);

/* Restores normal acknowledgement timing after stream_connect(). */
void stream_quickack(int fd);

/* Makes sends block while about this many bytes wait in the socket for their turn on the network. */
void stream_limit_unsent(int fd, unsigned bytes);

/*
 * Returns whether the socket can be reconnected: all sent data is acknowledged, so it is in
 * TIME-WAIT. Call it after shutting down our side first and then reading the peer's EOF.
 */
bool stream_is_spare(int fd);

/* Prepares a spare socket for stream_begin(), which is a third cheaper than a new socket. */
bool stream_disconnect(int fd);

/* Returns the lowest free descriptor number, found by duplicating `fd`, or UINT_MAX if none. */
unsigned stream_next_number(int fd);

/* Receives bytes. Returns 0 at EOF. */
ssize_t stream_recv(int fd, void *buf, size_t n);
ssize_t stream_send(int fd, const void *buf, size_t n);

/* Sends with MSG_MORE: the kernel holds back a partial packet for the next send, up to 0.2 s. */
ssize_t stream_send_first(int fd, const void *buf, size_t n);

/* Returns whether the peer has closed or reset the connection, with nothing left to read. */
bool stream_is_over(int fd);

/* Returns whether the connection is open and has no unread data. */
bool stream_is_silent(int fd);

/* Returns whether unread data is waiting. */
bool stream_has_unread(int fd);

/* Returns the number of bytes sent but not yet acknowledged. */
unsigned stream_unacked(int fd);

/* Get the local and the peer address. The peer's is unavailable after a reset. */
int stream_local(int fd, struct addr *ret);
int stream_peer(int fd, struct addr *ret);

/* Sends small messages at once (TCP_NODELAY). */
void stream_set_nodelay(int fd);

/* Lets any socket send from an address that this host no longer has. Needs CAP_NET_RAW. */
void stream_set_transparent(int fd);

/* Shuts down the sending side. The peer can still send. */
void stream_end(int fd);

/*
 * Both close the descriptor. stream_reset() always sends RST. stream_close() still delivers the
 * data already sent, unless unread data makes the kernel reset the connection.
 */
void stream_close(int fd);
void stream_reset(int fd);

#endif
