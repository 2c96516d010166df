/* The HTTP/2 client that talks to servers. A stream acts as an http_upstream: it reads an HTTP/1 head
 * from to_server and writes one to u->in, so the same relay serves both versions. A connection counts
 * as established when the server's SETTINGS arrive. */
#ifndef DATA_PROXY_HTTP2_UPSTREAM_H
#define DATA_PROXY_HTTP2_UPSTREAM_H

#include "data/proxy/pool.h"

enum {
	HTTP2_UPSTREAM_STREAMS = 100,  /* per connection, unless the server allows fewer */
	HTTP2_UPSTREAM_WINDOW = 32768, /* initial, per stream */
	/* The connection's window, in which one stalled stream cannot block the others. */
	HTTP2_UPSTREAM_ALL_WINDOWS = HTTP2_UPSTREAM_STREAMS * HTTP2_UPSTREAM_WINDOW,
};

/* Opens a stream, or returns NULL and sets a positive errno. If `first` is not empty, it is sent
 * first on a dedicated connection. */
struct http_upstream *http2_upstream_join(struct http_proxy *proxy, uint32_t server,
	const struct endpoint *to, struct span first, struct http_exchange *x, int *ret_error);

/* Submits the available request bytes. Returns 0 or a negative errno. */
int http2_upstream_send(struct http_exchange *x);

/* Reads into u->in. Returns a byte count, 0 at the end, -EAGAIN, -EPROTO for an invalid
 * response, or -ECONNRESET. */
ssize_t http2_upstream_read(struct http_upstream *u);

/* Tests whether no more body bytes will come. */
bool http2_upstream_body_done(struct http_upstream *u);

/* Returns true while the request has not ended and the server has not closed the stream. */
bool http2_upstream_awaits_request(struct http_upstream *u);

/* Tests whether the server left the request unprocessed, so that a retry is safe. */
bool http2_upstream_refused(struct http_upstream *u);

/* Return the server's address and the link of the stream's connection. */
const struct addr *http2_upstream_addr(struct http_upstream *u);
const struct link *http2_upstream_link(struct http_upstream *u);

/* Fails the stream as if the server had reset it. The connection's other streams continue. */
void http2_upstream_abort(struct http_upstream *u);

/* Retires the stream's connection after a connect timeout. */
void http2_upstream_timed_out(struct http_upstream *u);

/* Frees the stream, resetting it if it is unfinished. */
void http2_upstream_leave(struct http_upstream *u);

/* Retire the connections to one server (UINT32_MAX: all), or all idle ones. Open streams finish. */
void http2_upstream_drop(struct http_proxy *proxy, uint32_t server);
void http2_upstream_drop_idle(struct http_proxy *proxy);

/* Closes the connections reserved for a client that is leaving (reuse = "client"). */
void http2_upstream_drop_reserved(struct http_conn *c);

/* Returns false if out of memory. Release only after all streams have ended. */
bool http2_upstreams_init(struct http_proxy *proxy);
void http2_upstreams_release(struct http_proxy *proxy);

/* Runs the connections that have pending work. */
void http2_upstream_run_scheduled(struct http_proxy *proxy);

#endif
