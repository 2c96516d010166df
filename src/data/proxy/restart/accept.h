/* Holds a request that cannot be repeated until a local server has accepted its connection.
 *
 * A server that shuts down may keep its listening socket until it exits, as gunicorn does. The kernel
 * completes connections meanwhile, and resets them at the exit. A request that was written to one
 * cannot be told from a processed one. An unwritten one can wait for the restart.
 *
 * In the same way, it holds any request to a container until the address is known to be that container's
 * (restart/address.h). That is checked after the connect, because a repeated SYN can reach a new owner. */
#ifndef DATA_PROXY_RESTART_ACCEPT_H
#define DATA_PROXY_RESTART_ACCEPT_H

#include "data/proxy/pool.h"

/* Tests whether the request should take a new connection in place of this idle one, and counts that.
 * A server that shuts down may leave idle connections open without reading them. */
bool accept_wait_replaces(const struct http_upstream *idle, const struct http_exchange *x);

/* Sets u->accept_wait on a new plain HTTP/1.1 connection to a container, and with `needs_accept` on one to a
 * loopback address or a UNIX socket. Without memory or descriptors, the request is not held. */
void accept_wait_begin(struct http_upstream *u, bool needs_accept);

/* Runs before each send while u->accept_wait is set. Returns 0 to send, -EAGAIN to wait for a wake-up,
 * or another negative errno if the connection has failed with nothing sent. */
int accept_wait_check(struct http_upstream *u);

/* Tests whether the connection is established and its request is held. */
static inline bool accept_wait_is_holding(const struct http_upstream *u)
{
	return u->accept_wait && u->connected && u->exchange->proxy->sent == 0;
}

/* Frees u->accept_wait. */
void accept_wait_end(struct http_upstream *u);

/* Frees the worker's state, if any. All waits must have ended. */
void accept_poll_free(struct http_proxy *proxy);

#endif
