/* HTTP/2 with clients (RFC 9113), using nghttp2. Each stream carries one exchange. The windows
 * bound buffered request bodies, and mux/guard.h limits wasted work. */
#ifndef DATA_HTTP2_HTTP2_H
#define DATA_HTTP2_HTTP2_H

#include "data/http/conn.h"

enum {
	HTTP2_STREAMS_MAX = 100,
	HTTP2_STREAM_WINDOW = 32768,	/* initial, per stream */
	HTTP2_WINDOW = 16 * 32768,	/* initial, per connection */
	HTTP2_GROWN_MAX = 1 << 20,	/* window growth per connection */
	HTTP2_ALL_GROWN_MAX = 64 << 20, /* window growth per worker */
};

enum http2_state {
	HTTP2_WAIT,
	HTTP2_YIELD, /* more work is left for the next iteration */
	HTTP2_OVER,  /* c->reason is set */
};

/* Starts a session. Returns false if out of memory. */
bool http2_begin(struct http_conn *c);

/* Reads frames, runs the ready streams and sends frames. */
enum http2_state http2_run(struct http_conn *c);

/* Starts a graceful shutdown. A second call sends the final GOAWAY without waiting for the
 * client. */
void http2_drain(struct http_conn *c, enum end_reason reason);
bool http2_drains(const struct http_conn *c);

/* Tests whether the first GOAWAY is still unacknowledged. */
bool http2_awaits_goaway_ack(const struct http_conn *c);

/* Returns when the last complete frame arrived. */
struct mono http2_last_frame_time(const struct http_conn *c);

/* Redispatches or aborts the streams that use a server. */
void http2_close_server(struct http_conn *c, uint32_t server, enum end_reason reason);

/* Aborts the streams for which `stays` returns false. */
void http2_filter_streams(struct http_conn *c,
	bool (*stays)(struct loop *loop, struct http_exchange *x), enum end_reason reason);

/* Ends all streams and frees the session, if there is one. */
void http2_end(struct http_conn *c, enum end_reason reason);

/* Returns one of the exchanges for `show sess`, or NULL. */
struct http_exchange *http2_exchange(const struct http_conn *c);

#endif
