/*
 * Opens listening TCP sockets, one per worker on the same address (SO_REUSEPORT). TCP_NODELAY and
 * keepalive are set once here, and accepted connections inherit them.
 *
 * These calls may block briefly and are meant for startup and reload. Closing a socket resets the
 * connections in its accept queue, so keep all of them open while the address is served.
 */
#ifndef NET_LISTENER_FD_H
#define NET_LISTENER_FD_H

#include "net/addr.h"
#include "net/port_holder.h"

#include <stddef.h>

enum {
	LISTENER_FD_BACKLOG = 65535, /* the kernel caps it at net.core.somaxconn */
	/* TCP_DEFER_ACCEPT: accept() waits this long for a connection's first bytes. */
	LISTENER_FD_DEFER_S = 1,
};

/* The system call or socket option that failed, and its errno. */
struct listener_fd_error {
	const char *what;
	int number;
};

/*
 * Opens n non-blocking, close-on-exec listening sockets on `addr`. The IPv6 wildcard address is
 * dual-stack, and falls back to IPv4 on a machine without IPv6. The address need not be local yet,
 * because a VIP may be added later. A port that is in use is refused, even if its socket has
 * SO_REUSEPORT. On failure, sets *ret_error and leaves no socket open.
 */
bool listener_fd_open(
	const struct addr *addr, int *fds, size_t n, struct listener_fd_error *ret_error);

/* Does the same for an address that overlaps one of the caller's own (overlap.h), but does not listen yet.
 * A listening socket would take clients from the other one, and reset them if it were closed unused. */
bool listener_fd_open_beside(
	const struct addr *addr, int *fds, size_t n, struct listener_fd_error *ret_error);

/* Makes such a socket listen. Returns false and sets errno on failure. */
bool listener_fd_listen(int fd);

/* Returns what to append to a bind error: the holder of a port that is in use, the remedies for a
 * privileged port, or else "". */
const char *listener_fd_advice(
	const struct addr *addr, bool udp, int error, char buf[PORT_HOLDER_MAX]);

enum listener_fd_retirement {
	LISTENER_FD_DROPS,   /* new SYNs are dropped, and clients retry after a second */
	LISTENER_FD_REFUSES, /* new SYNs are treated as after a close; this cannot be undone */
	LISTENER_FD_FAILED,  /* errno says why; the close may reset clients */
};

/* Stops new connections before a close. Handshakes in progress complete, and can be accepted without
 * waiting for data. handshakes.h tells when none is left. Call it once. */
enum listener_fd_retirement listener_fd_retire(int fd);

/* Does the same for a socket whose new connections should go to an overlapping one without delay. */
enum listener_fd_retirement listener_fd_give_way(int fd);

/* Undoes LISTENER_FD_DROPS. Returns false and sets errno on failure. */
bool listener_fd_revive(int fd);

#endif
