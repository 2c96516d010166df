/* Non-blocking UDP sockets with batched I/O: recvmmsg and GRO to receive, GSO to send. */
#ifndef NET_UDP_H
#define NET_UDP_H

#include "base/span.h"
#include "net/listener_fd.h"

#include <sys/uio.h>

enum {
	UDP_READ_MAX = 32,     /* messages per udp_read() */
	UDP_SEGMENTS_MAX = 64, /* the kernel's limit for one GSO send */
	UDP_PREFIX_MAX = 56,
};

/* Opens n sockets on `addr`, as listener_fd_open() does for TCP. They never fragment. */
bool udp_listen(const struct addr *addr, int *fds, size_t n, struct listener_fd_error *ret_error);

/* Does the same for an address that overlaps one of the caller's own (overlap.h). */
bool udp_listen_beside(
	const struct addr *addr, int *fds, size_t n, struct listener_fd_error *ret_error);

/* Leaves the datagrams of such a socket to an overlapping one, even while another process has it open. It
 * can still send. */
void udp_give_way(int fd);

/* Opens an unbound socket, which fragments if it must. Returns -errno on failure. */
int udp_open(int family);

/* Like udp_open(), and connects the socket. */
int udp_connect(const struct addr *to);

/* Consecutive datagrams from one sender. All but the last have `segment` bytes. */
struct udp_message {
	struct addr from;
	struct addr to; /* without a port; only for sockets from udp_listen() */
	struct span bytes;
	size_t segment;
};

/* Removes the first datagram from `rest` and returns it. */
static inline struct span udp_next(struct span *rest, size_t segment)
{
	struct span first = span_of(rest->p, rest->n < segment ? rest->n : segment);

	*rest = span_of(span_end(first), rest->n - first.n);
	return first;
}

/* Receive buffers, which take memory as they are used. Returns NULL if out of memory. */
struct udp_reader *udp_reader_new(void);
void udp_reader_free(struct udp_reader *r);

/* Returns the number of messages, or -errno. Their bytes are valid until the next call. */
int udp_read(struct udp_reader *r, int fd, struct udp_message ret[UDP_READ_MAX]);

/* Collects datagrams for one destination and sends those of equal size in one call. It drops
 * what the kernel refuses. */
struct udp_writer {
	int fd;
	const struct addr *from, *to; /* NULL: the socket's own */
	size_t n, bytes, segment;
	struct iovec parts[2 * UDP_SEGMENTS_MAX]; /* a prefix and a payload per datagram */
	uint8_t prefixes[UDP_SEGMENTS_MAX][UDP_PREFIX_MAX];
};

/* Borrows the addresses until the last flush. */
void udp_writer_init(struct udp_writer *w, int fd, const struct addr *from, const struct addr *to);

/* Queues a datagram. Copies `prefix`, and borrows `payload` until the next flush. */
void udp_write(struct udp_writer *w, struct span prefix, struct span payload);
void udp_flush(struct udp_writer *w);

#endif
