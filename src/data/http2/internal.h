/* State shared by an HTTP/2 client session and its streams. */
#ifndef DATA_HTTP2_INTERNAL_H
#define DATA_HTTP2_INTERNAL_H

#include "data/http/exchange.h"
#include "data/http2/http2.h"
#include "data/http2/memory.h"
#include "data/io/loop.h"
#include "data/mux/guard.h"
#include "data/mux/head.h"

struct http2_stream {
	struct list all, ready;
	struct http2 *h2;
	struct http_exchange *x;  /* NULL before and after the exchange */
	struct http_buffer *in;	  /* request body being consumed */
	struct http_buffers more; /* request body queued after `in` */
	struct mux_head head;
	struct http_trailers trailers; /* of the response, kept after the exchange */
	size_t held;		       /* bytes not yet returned to the window */
	uint32_t grown;		       /* window beyond HTTP2_STREAM_WINDOW */
	uint32_t received;	       /* body bytes received since the window last grew */
	uint32_t fields;	       /* header and trailer bytes received */
	int32_t id;
	bool ended;    /* the request is complete */
	bool closed;   /* nghttp2 closed the stream */
	bool answered; /* the final head was submitted */
	bool whole;    /* the whole body was submitted */
	bool deferred; /* nghttp2 waits for response data */
	bool sent;     /* END_STREAM was sent */
};

struct http2 {
	struct http_conn *conn;
	nghttp2_session *session;
	struct http2_memory memory;
	struct list all, ready;
	struct list mark;	 /* marks the end of the running batch in `ready` */
	struct http_buffer *out; /* frames waiting to be sent */
	struct mono last_frame;	 /* when the last frame arrived */
	struct mux_guard guard;
	size_t held;
	uint32_t grown;
	uint32_t window_grown; /* the peak of `grown` */
	unsigned n_open;
	unsigned n_exchanges; /* the idle timeout runs while this is 0 */
	bool drains;	      /* the first GOAWAY was submitted */
	bool refuses;	      /* the final GOAWAY was submitted */
	bool was_malformed;   /* a stream was reset for a protocol error */
	bool over;
};

static inline struct buffers *http2_pool(const struct http2 *h2)
{
	return &h2->conn->loop->buffers;
}

/* Sends the first of two GOAWAYs (RFC 9113 6.8). New streams are accepted until the client
 * acknowledges the PING that follows. */
void http2_start_shutdown(struct http2 *h2, enum end_reason reason);

/* Makes room in h2->out for a DATA frame, and returns the place of its payload, or NULL if out of
 * memory. The read callback fills it and sets NGHTTP2_DATA_FLAG_NO_COPY. */
uint8_t *http2_reserve_data(struct http2 *h2, size_t length);

/* Returns the current idle timeout. */
uint64_t http2_idle_ms(const struct http2 *h2);

/* Allocates a stream. Returns NULL if out of memory. */
struct http2_stream *http2_stream_new(struct http2 *h2, int32_t id);
void http2_stream_free(struct http2_stream *s);

/* Starts the exchange once the head is complete. */
void http2_stream_begin(struct http2_stream *s);

/* Schedule a stream, and run it. Running may free it. */
void http2_stream_ready(struct http2_stream *s);
void http2_stream_run(struct http2_stream *s);

/* Ends the exchange and resets the stream with this code. */
void http2_stream_abort(struct http2_stream *s, enum end_reason reason, uint32_t code);

/* Stops the rest of the upload once the response is sent. */
void http2_stream_refuse_rest(struct http2_stream *s);

/* Logs and frees the stream's exchange. */
void http2_stream_end(struct http2_stream *s);

/* Called when the connection is over. If servers still have to take uploads that arrived whole and were
 * answered, aborts all other streams and returns true: the connection must stay until they have. */
bool http2_streams_keep_uploads(struct http2 *h2);

#endif
