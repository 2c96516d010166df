/* HTTP/3 with clients (RFC 9114), using ngtcp2 and nghttp3. Each connection is a struct http_conn
 * without a socket, and each request stream carries one exchange. In a build without the
 * libraries, http3_server_new() gives a server that drops everything. One worker thread. */
#ifndef DATA_HTTP3_HTTP3_H
#define DATA_HTTP3_HTTP3_H

#include "data/http/conn.h"
#include "data/quic/endpoint.h"

enum {
	HTTP3_STREAM_WINDOW = 64 << 10, /* initial flow control window of a request body */
	HTTP3_STREAM_WINDOW_MAX = 8 << 20,
	HTTP3_WINDOW = 1 << 20, /* initial flow control window of a connection */
	HTTP3_WINDOW_MAX = 16 << 20,
	HTTP3_RETAINED_MAX = 8 << 20,	     /* unacknowledged response buffers per connection */
	HTTP3_ALL_RETAINED_MAX = 256 << 20,  /* the same limit per worker */
	HTTP3_RETAINED_RESERVED = 128 << 10, /* per connection, even if memory is short */
	/* Handshake limits per worker. Above either limit on unvalidated addresses, a client must
	 * first answer a Retry packet. */
	HTTP3_UNVALIDATED_MAX = 64,
	HTTP3_UNVALIDATED_PER_SECOND = 256,
	HTTP3_HANDSHAKES_MAX = 1024,
};

struct http3_server;

/* Creates a server. Borrows `http`, whose connections must end before http3_server_free(). Tables and TLS are set
 * up for the first client. Returns NULL if out of memory. */
struct http3_server *http3_server_new(struct http *http);
void http3_server_free(struct http3_server *server); /* NULL is allowed */

/* Returns the handler for the datagrams of HTTP listeners. */
struct quic_handler *http3_server_handler(struct http3_server *server);

/* QUIC needs finer timers than the loop has. The first function shortens a wait of `ms`
 * (-1: unlimited) to the next one, and the second schedules the connections that are due. */
int http3_server_wait_ms(const struct http3_server *server, int ms);
void http3_server_run_timers(struct http3_server *server);

#endif
