/* Client connections of HTTP listeners. The frontend reads the PROXY header, runs the TLS handshake,
 * hands the connection to HTTP/1 or HTTP/2, and closes it. */
#ifndef DATA_FRONTEND_FRONTEND_H
#define DATA_FRONTEND_FRONTEND_H

#include "data/http/conn.h"
#include "data/io/admission.h"
#include "data/proxy/context.h"

/* Creates a worker's frontend, which borrows the arguments until frontend_free(). Returns NULL if
 * out of memory. */
struct http *frontend_new(
	struct loop *loop, struct http_proxy *proxy, void *const *middleware_shared);

/* Closes all connections. Accepts NULL. */
void frontend_free(struct http *h);

/* Frees the connection structs that are kept for reuse. */
void frontend_trim(struct http *h);

/* Starts serving an accepted socket, and takes ownership of it. */
void frontend_accept(struct http *h, struct listener *l, int fd, const struct addr *client);

/* Starts serving the requests that a member forwards on this socket, and takes ownership of it. */
void frontend_accept_member(struct http *h, int fd, const struct addr *member);

/* Continues the connections that yielded, and flushes HTTP/2 frames to servers. */
void frontend_run_scheduled(struct http *h);

static inline bool frontend_has_scheduled(const struct http *h)
{
	return !list_is_empty(&h->run_queue) || !list_is_empty(&h->proxy->pool.flushes);
}

/* Starts a graceful stop. Idle clients are closed now, or with `idle_may_stay` after one more request. */
void frontend_drain(struct http *h, bool idle_may_stay);

/* Closes the connections and streams that a command selects. */
void frontend_close(struct http *h, const struct worker_command *o);

bool http_conn_matches(const struct http_conn *c, const struct worker_command *o);

/* Describes a connection for `show sess`. */
void http_conn_describe(struct http_conn *c, struct session_info *ret);

#endif
