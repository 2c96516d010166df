/* Connects request streams to nghttp3, and retains response data until it is acknowledged. */
#include "config-build.h"

#ifdef HAVE_HTTP3
#include "base/bug.h"
#include "data/http/account.h"
#include "data/http3/internal.h"

#include <errno.h>
#include <nghttp3/nghttp3.h>
#include <ngtcp2/ngtcp2.h>
#include <stdlib.h>

enum {
	REST_CHUNK = 32768,	/* bytes of a configured body that are copied at once */
	LONG_BYTES = 256 << 10, /* a longer response takes turns, and more time to read */
};

/* --- the response body, which stays in memory until the client acknowledges it --- */

static void retain(struct http3_stream *s, struct http_buffer *b)
{
	struct http3 *h3 = http3_of(s->base.mux);

	if (s->unacked)
		s->last->next = b;
	else
		s->unacked = b;
	s->last = b;
	if (!s->unsent)
		s->unsent = b;
	if (h3->retained == 0)
		h3->progress = loop_now(h3->conn.loop);
	h3->retained += b->size;
	h3->server->retained += b->size;
}

static void release_first(struct http3_stream *s)
{
	struct http3 *h3 = http3_of(s->base.mux);
	struct http_buffer *b = s->unacked;

	s->unacked = b->next;
	h3->retained -= b->size;
	h3->server->retained -= b->size;
	http_buffer_drop(mux_pool(s->base.mux), &b);
	if (h3->retained == 0 && h3->mux.n_exchanges == 0)
		http3_update_keep_alive(h3);
}

void http3_stream_acked(struct mux_stream *base, uint64_t n)
{
	struct http3_stream *s = http3_stream_of(base);

	while (n > 0) {
		struct http_buffer *b = s->unacked;
		size_t held = http_buffer_held(b).n;

		BUG_ON(!b);
		if (n < held) {
			b->start += (uint32_t)n;
			break;
		}
		n -= held;
		release_first(s);
		if (s->base.x && !s->unsent)
			mux_stream_ready(&s->base);
	}
	base->active = loop_now(base->mux->conn->loop);
	if (base->x)
		base->x->active = base->active;
}

/* Tests whether another response buffer may be queued. Over the memory limits a stream still gets
 * one buffer, whose acknowledgement wakes the stream. */
static bool has_room(const struct http3 *h3, const struct http3_stream *s)
{
	const struct loop *loop = h3->conn.loop;
	uint64_t all = h3->server->retained;

	if (!s->unacked)
		return true;
	if (s->unsent || h3->retained >= HTTP3_RETAINED_MAX || all >= HTTP3_ALL_RETAINED_MAX)
		return false;
	return h3->retained < HTTP3_RETAINED_RESERVED ||
	       (!loop->memory.is_tight &&
		       all + loop->memory.offered <
			       memory_watch_window_share(&loop->memory, loop->config->workers));
}

/* By default, responses of equal urgency go one after the other (RFC 9218 10), so a download would hold back all
 * later ones. */
static void take_turns(const struct mux_stream *s)
{
	nghttp3_conn *session = http3_of(s->mux)->session;
	nghttp3_pri priority;

	if (nghttp3_conn_get_stream_priority(session, &priority, s->id) != 0 || priority.inc)
		return;
	priority.inc = 1;
	nghttp3_conn_set_server_stream_priority(session, s->id, &priority);
}

/* Takes over x->out. Copies instead if a smaller buffer would do, or if the bytes are borrowed. */
static bool queue_bytes(struct http3_stream *s)
{
	struct http_exchange *x = s->base.x;
	struct span bytes = x->out ? http_buffer_held(x->out) : x->rest;
	struct http_buffer *b = NULL;

	if (!x->out && bytes.n > REST_CHUNK)
		bytes.n = REST_CHUNK;
	if (bytes.n == 0) {
		http_buffer_drop(mux_pool(s->base.mux), &x->out);
		return true;
	}
	if (x->out && bytes.n > x->out->size / 8) {
		b = x->out;
		x->out = NULL;
	} else if (http_buffer_reserve(mux_pool(s->base.mux), &b, bytes.n)) {
		http_buffer_put(b, bytes);
		if (x->out)
			http_buffer_drop(mux_pool(s->base.mux), &x->out);
		else
			x->rest = span_of(x->rest.p + bytes.n, x->rest.n - bytes.n);
	} else {
		return false;
	}
	retain(s, b);
	if (x->bytes_out < LONG_BYTES && x->bytes_out + bytes.n >= LONG_BYTES) {
		s->is_long = true;
		take_turns(&s->base);
	}
	http_account_response(x, bytes.n);
	x->active = loop_now(x->conn->loop);
	return true;
}

static void convert_fields(const nghttp2_nv *from, size_t n, nghttp3_nv *to)
{
	for (size_t i = 0; i < n; i++)
		to[i] = (nghttp3_nv){from[i].name, from[i].value, from[i].namelen, from[i].valuelen,
			NGHTTP3_NV_FLAG_NONE};
}

static uint32_t end_body(struct mux_stream *s)
{
	nghttp2_nv lines[HTTP_TRAILERS_MAX];
	nghttp3_nv fields[HTTP_TRAILERS_MAX];
	size_t n = http_trailers_fields(s->x ? &s->x->response_trailers : &s->trailers, lines);

	convert_fields(lines, n, fields);
	if (n == 0 ||
		nghttp3_conn_submit_trailers(http3_of(s->mux)->session, s->id, fields, n) != 0)
		return NGHTTP3_DATA_FLAG_EOF;
	return NGHTTP3_DATA_FLAG_EOF | NGHTTP3_DATA_FLAG_NO_END_STREAM;
}

static nghttp3_ssize on_read(nghttp3_conn *session, int64_t id, nghttp3_vec *vec, size_t max,
	uint32_t *flags, void *user, void *stream)
{
	struct http3_stream *s = http3_stream_of(stream);
	const struct http_exchange *x = s->base.x;
	size_t n = 0;

	(void)session;
	(void)id;
	(void)user;
	for (; s->unsent && n < max; s->unsent = s->unsent->next)
		vec[n++] = (nghttp3_vec){
			s->unsent->bytes + s->unsent->start, http_buffer_held(s->unsent).n};
	s->base.whole |= x && !mux_has_bytes(x) && mux_response_done(x);
	if ((mux_has_bytes(x) && n > 0) || (s->base.whole && s->base.abandoned))
		mux_stream_ready(&s->base);
	if (s->base.whole && !s->unsent)
		*flags |= end_body(&s->base);
	s->base.deferred = n == 0 && !s->base.whole;
	return s->base.deferred ? NGHTTP3_ERR_WOULDBLOCK : (nghttp3_ssize)n;
}

static bool submit_head(struct mux_stream *s, const nghttp2_nv *lines, size_t n, bool is_last)
{
	static const nghttp3_data_reader body = {on_read};
	nghttp3_conn *session = http3_of(s->mux)->session;
	nghttp3_nv fields[MUX_FIELDS_MAX];

	(void)is_last; /* on_read() ends the stream */
	convert_fields(lines, n, fields);
	http3_stream_of(s)->is_declined = lines[0].value[0] >= '3'; /* :status */
	if (s->answered)
		return nghttp3_conn_submit_response(session, s->id, fields, n, &body) == 0;
	return nghttp3_conn_submit_info(session, s->id, fields, n) == 0;
}

static void resume(struct mux_stream *s)
{
	if (s->deferred && !s->closed)
		s->deferred = nghttp3_conn_resume_stream(http3_of(s->mux)->session, s->id) != 0;
}

static int send_body(struct mux_stream *s)
{
	while (mux_has_bytes(s->x) && has_room(http3_of(s->mux), http3_stream_of(s)))
		if (!queue_bytes(http3_stream_of(s)))
			return -ENOMEM;
	if (http3_stream_of(s)->unsent)
		resume(s);
	return mux_has_bytes(s->x) ? -EAGAIN : 0;
}

static void credit_stream(struct mux_stream *s, size_t n)
{
	http3_credit_stream(http3_of(s->mux), s->id, n);
}

static void credit_connection(struct mux *m, size_t n)
{
	http3_credit_connection(http3_of(m), n);
}

void http3_stream_end_drain(struct mux_stream *s)
{
	struct http3 *h3 = http3_of(s->mux);

	if (http3_stream_of(s)->drains_until.us == 0 || s->ended || s->closed || !h3->quic)
		return;
	http3_stream_of(s)->drains_until = (struct mono){0};
	if (ngtcp2_conn_shutdown_stream_read(h3->quic, 0, s->id, NGHTTP3_H3_NO_ERROR) != 0)
		http3_fail_ngtcp2(h3, NGTCP2_ERR_NOMEM);
}

/* Discards the rest of the upload for a while, as HTTP/1 does. After STOP_SENDING, Chromium may wait
 * for its upload for ever and never read the response. Such streams must leave room for new ones. */
static void stop_upload(struct mux_stream *s)
{
	http3_stream_of(s)->drains_until =
		mono_add_ms(loop_now(s->mux->conn->loop), HTTP_LINGER_MAX_MS);
	if (s->mux->n_open > MUX_STREAMS_MAX / 2 || http3_of(s->mux)->shutdown != HTTP3_SERVING)
		http3_stream_end_drain(s);
}

static void reset(struct mux_stream *s, uint64_t code)
{
	http3_reset_stream(http3_of(s->mux), s->id, code);
}

static void free_stream(struct mux_stream *base)
{
	struct http3_stream *s = http3_stream_of(base);
	struct http3 *h3 = http3_of(base->mux);

	while (s->unacked)
		release_first(s);
	if (base->whole)
		http3_allow_reading(h3, s->is_long);
	nghttp3_qpack_stream_context_del(s->section);
	free(s);
	if (h3->quic)
		ngtcp2_conn_extend_max_streams_bidi(h3->quic, 1);
}

const struct mux_ops http3_stream_ops = {
	.submit_head = submit_head,
	.send_body = send_body,
	.resume = resume,
	.credit_stream = credit_stream,
	.credit_connection = credit_connection,
	.stop_upload = stop_upload,
	.reset = reset,
	.free = free_stream,
	.held = http3_stream_held,
	.set_busy = http3_set_busy,
	.drive = http_conn_schedule, /* so that responses share packets */
	.internal_error = NGHTTP3_H3_INTERNAL_ERROR,
	.cancelled = NGHTTP3_H3_REQUEST_CANCELLED,
	.refused = NGHTTP3_H3_REQUEST_REJECTED,
	.invalid_header = "invalid header in an HTTP/3 request",
};
#endif
