/* Grows the receive windows of an HTTP/2 session to suit its path. A window is an offer to hold that many bytes,
 * so the growth has a budget per connection and per worker. HTTP/2 cannot take an offer back. An idle stream
 * therefore keeps its window, but lends its share of both budgets to others until it resumes. */
#ifndef DATA_HTTP_WIRE_HTTP2_GROWTH_H
#define DATA_HTTP_WIRE_HTTP2_GROWTH_H

#include "data/io/loop.h"

#include <nghttp2/nghttp2.h>

enum {
	HTTP2_GROWN_MAX = 16 << 20,	 /* per connection */
	HTTP2_ALL_GROWN_MAX = 256 << 20, /* per worker */
	HTTP2_RESUME_BYTES = 32768,	 /* less is a trickle, after which a stream is still idle */
};

struct http2_growth_rules {
	uint32_t stream_window, connection_window; /* initial */
	uint32_t factor;			   /* of each step */
	uint32_t anywhere; /* growth per connection that needs no distance */
};

/* The state of a stream. Starts zeroed. */
struct http2_stream_growth {
	struct mono since;	      /* when the first of the `received` bytes arrived */
	struct mono active;	      /* when the last measurement ended */
	struct list counted;	      /* in loop->memory.windows */
	struct http2_growth *session; /* set once `grown` is not 0 */
	uint32_t received, total;     /* in this measurement, and in the first ones */
	uint32_t grown;
	bool has_lent; /* the budgets do not count `grown` */
	bool holds_data;
};

/* The state of a session. Starts zeroed, except for `opened`. */
struct http2_growth {
	struct mono opened;
	struct mono busy_until; /* a long transfer was recently under way */
	uint32_t round_trip_us; /* 0: unknown */
	uint32_t grown, peak;	/* the sum over the streams, and its highest value */
	uint32_t counted;	/* the part of `grown` that is not lent */
};

/* Call when the peer acknowledges the SETTINGS. Unlike TCP's estimate, this round trip includes any relay. */
void http2_growth_measure(struct http2_growth *g, struct mono now);

/* Tests whether a distant peer may have queued much data of one stream, which a new stream would wait behind, or
 * whether stalled streams leave it little room to grow. */
bool http2_growth_is_crowded(const struct http2_growth *g, struct loop *loop);

/* Counts the stream's growth again. */
void http2_growth_resume(struct http2_stream_growth *s, struct loop *loop);

static inline void http2_growth_receive(struct http2_stream_growth *s, struct loop *loop, size_t n)
{
	if (s->received == 0)
		s->since = loop_now(loop);
	s->received += (uint32_t)n;
	s->holds_data = true;
	if (s->has_lent && s->received >= HTTP2_RESUME_BYTES)
		http2_growth_resume(s, loop);
}

/* Call when an open stream has passed on all that it received. Grows its window if that limits the transfer. */
void http2_growth_drained(struct http2_growth *g, struct http2_stream_growth *s,
	const struct http2_growth_rules *rules, struct loop *loop, nghttp2_session *session,
	int32_t id);

/* Call when a stream whose window has grown is freed. */
void http2_growth_release(struct http2_stream_growth *s, struct loop *loop);

#endif
