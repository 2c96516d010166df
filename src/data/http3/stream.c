/* One request stream: it connects an exchange to nghttp3. */
#include "config-build.h"

#ifdef HAVE_HTTP3
#include "base/bug.h"
#include "data/http/account.h"
#include "data/http3/internal.h"
#include "data/proxy/proxy.h"
#include "data/proxy/relay.h"

#include <errno.h>
#include <nghttp3/nghttp3.h>
#include <ngtcp2/ngtcp2.h>
#include <stdlib.h>

enum { REST_CHUNK = 32768 }; /* bytes of a configured body that are copied at once */

void http3_stream_ready(struct http3_stream *s)
{
	if (list_is_empty(&s->ready))
		list_add_tail(&s->h3->ready, &s->ready);
}

struct http3_stream *http3_stream_new(struct http3 *h3, int64_t id)
{
	struct http3_stream *s = calloc(1, sizeof(*s));

	if (!s)
		return NULL;
	s->h3 = h3;
	s->id = id;
	list_init(&s->ready);
	list_add_tail(&h3->all, &s->all);
	return s;
}

/* --- the request body --- */

/* Returns flow control credit for the bytes that were consumed or dropped. */
static void give_window(struct http3_stream *s)
{
	size_t now = http_buffer_held(s->in).n + s->more.bytes;

	if (now >= s->held)
		return;
	http3_consume(s->h3, s->id, s->held - now);
	s->held = now;
}

static void drop_body(struct http3_stream *s)
{
	http_buffer_drop(http3_pool(s->h3), &s->in);
	http_buffers_drop(http3_pool(s->h3), &s->more);
	give_window(s);
}

/* --- the response body, which stays in memory until the client acknowledges it --- */

static void retain(struct http3_stream *s, struct http_buffer *b)
{
	if (s->unacked)
		s->last->next = b;
	else
		s->unacked = b;
	s->last = b;
	if (!s->unsent)
		s->unsent = b;
	s->h3->retained += b->size;
	s->h3->server->retained += b->size;
}

static void release_first(struct http3_stream *s)
{
	struct http_buffer *b = s->unacked;

	s->unacked = b->next;
	s->h3->retained -= b->size;
	s->h3->server->retained -= b->size;
	http_buffer_drop(http3_pool(s->h3), &b);
}

void http3_stream_acked(struct http3_stream *s, uint64_t n)
{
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
		if (s->x && !s->unsent)
			http3_stream_ready(s);
	}
	if (s->x)
		s->x->active = loop_now(s->h3->conn.loop);
}

/* Tests whether another response buffer may be queued. Over the memory limits a stream still gets
 * one buffer, whose acknowledgement wakes the stream. */
static bool has_room(const struct http3_stream *s)
{
	return !s->unacked || (!s->unsent && s->h3->retained < HTTP3_RETAINED_MAX &&
				      s->h3->server->retained < HTTP3_ALL_RETAINED_MAX);
}

static bool has_bytes(const struct http_exchange *x)
{
	return x->out || x->rest.n > 0;
}

/* Takes over x->out. Copies instead if a smaller buffer would do, or if the bytes are borrowed. */
static bool queue_bytes(struct http3_stream *s)
{
	struct http_exchange *x = s->x;
	struct span bytes = x->out ? http_buffer_held(x->out) : x->rest;
	struct http_buffer *b = NULL;

	if (!x->out && bytes.n > REST_CHUNK)
		bytes.n = REST_CHUNK;
	if (bytes.n == 0) {
		http_buffer_drop(http3_pool(s->h3), &x->out);
		return true;
	}
	if (x->out && bytes.n > x->out->size / 8) {
		b = x->out;
		x->out = NULL;
	} else if (http_buffer_reserve(http3_pool(s->h3), &b, bytes.n)) {
		http_buffer_put(b, bytes);
		if (x->out)
			http_buffer_drop(http3_pool(s->h3), &x->out);
		else
			x->rest = span_of(x->rest.p + bytes.n, x->rest.n - bytes.n);
	} else {
		return false;
	}
	retain(s, b);
	http_account_response(x, bytes.n);
	x->active = loop_now(x->conn->loop);
	return true;
}

/* --- the end of a stream --- */

static void end_exchange(struct http3_stream *s, enum end_reason reason)
{
	struct http_exchange *x = s->x;

	s->awaits_begin = false;
	if (x) {
		if (x->reason == END_ANSWERED)
			x->reason = (uint8_t)reason;
		s->x = NULL;
		http_account_end(x);
		http_exchange_free(x);
		if (--s->h3->n_exchanges == 0)
			http3_note_idle(s->h3);
	}
	drop_body(s);
}

void http3_stream_free(struct http3_stream *s, enum end_reason reason)
{
	struct http3 *h3 = s->h3;

	end_exchange(s, reason);
	while (s->unacked)
		release_first(s);
	mux_head_release(http3_pool(h3), &s->head);
	http_trailers_drop(http3_pool(h3), &s->trailers);
	nghttp3_qpack_stream_context_del(s->section);
	list_del(&s->ready);
	list_del(&s->all);
	free(s);
	if (h3->quic)
		ngtcp2_conn_extend_max_streams_bidi(h3->quic, 1);
}

void http3_stream_abort(struct http3_stream *s, enum end_reason reason, uint64_t code)
{
	if (s->x && s->x->phase == HTTP_PHASE_TUNNEL)
		code = NGHTTP3_H3_REQUEST_CANCELLED; /* RFC 9220 3 */
	end_exchange(s, reason);
	if (s->closed)
		http3_stream_ready(s);
	else
		http3_reset_stream(s->h3, s->id, code);
}

/* --- the response --- */

static bool is_whole(const struct http_exchange *x)
{
	return !has_bytes(x) && (x->phase == HTTP_PHASE_LOCAL || http_exchange_response_done(x));
}

static void convert_fields(const nghttp2_nv *from, size_t n, nghttp3_nv *to)
{
	for (size_t i = 0; i < n; i++)
		to[i] = (nghttp3_nv){from[i].name, from[i].value, from[i].namelen, from[i].valuelen,
			NGHTTP3_NV_FLAG_NONE};
}

static uint32_t end_body(struct http3_stream *s)
{
	nghttp2_nv lines[HTTP_TRAILERS_MAX];
	nghttp3_nv fields[HTTP_TRAILERS_MAX];
	size_t n = http_trailers_fields(s->x ? &s->x->response_trailers : &s->trailers, lines);

	convert_fields(lines, n, fields);
	if (n == 0 || nghttp3_conn_submit_trailers(s->h3->session, s->id, fields, n) != 0)
		return NGHTTP3_DATA_FLAG_EOF;
	return NGHTTP3_DATA_FLAG_EOF | NGHTTP3_DATA_FLAG_NO_END_STREAM;
}

static nghttp3_ssize on_read(nghttp3_conn *session, int64_t id, nghttp3_vec *vec, size_t max,
	uint32_t *flags, void *user, void *stream)
{
	struct http3_stream *s = stream;
	size_t n = 0;

	(void)session;
	(void)id;
	(void)user;
	for (; s->unsent && n < max; s->unsent = s->unsent->next)
		vec[n++] = (nghttp3_vec){
			s->unsent->bytes + s->unsent->start, http_buffer_held(s->unsent).n};
	if (s->x && has_bytes(s->x) && n > 0)
		http3_stream_ready(s);
	s->whole |= s->x && is_whole(s->x);
	if (s->whole && !s->unsent)
		*flags |= end_body(s);
	s->deferred = n == 0 && !s->whole;
	return s->deferred ? NGHTTP3_ERR_WOULDBLOCK : (nghttp3_ssize)n;
}

/* Submits the head that starts x->out. Returns false if it is too large or memory is short. */
static bool submit_head(struct http3_stream *s)
{
	static const nghttp3_data_reader body = {on_read};
	struct http_exchange *x = s->x;
	nghttp2_nv lines[MUX_FIELDS_MAX];
	nghttp3_nv fields[MUX_FIELDS_MAX];
	struct http_head h;
	char status[4];
	size_t n;
	int error;

	http_head_begin(&h, HTTP_RESPONSE);
	if (http_head_parse(&h, http_buffer_held(x->out)) != HTTP_HEAD_DONE)
		return false;
	n = mux_head_fields(&h, x->out->bytes + x->out->start, status, lines);
	convert_fields(lines, n, fields);
	s->answered = h.status >= 200 || x->phase == HTTP_PHASE_TUNNEL;
	if (s->answered) {
		error = nghttp3_conn_submit_response(s->h3->session, s->id, fields, n, &body);
		mux_guard_response(&s->h3->guard);
	} else {
		error = nghttp3_conn_submit_info(s->h3->session, s->id, fields, n);
	}
	http_buffer_take(http3_pool(s->h3), &x->out, h.len);
	http_account_response(x, h.len);
	return error == 0;
}

static void resume(struct http3_stream *s)
{
	if (s->deferred && !s->closed)
		s->deferred = nghttp3_conn_resume_stream(s->h3->session, s->id) != 0;
}

/* --- the protocol interface --- */

static struct http3_stream *stream_of(struct http_exchange *x)
{
	return container_of(x->in, struct http3_stream, in);
}

static int protocol_send(struct http_exchange *x)
{
	struct http3_stream *s = stream_of(x);

	if (s->closed)
		return has_bytes(x) ? -ECONNRESET : 0;
	while (x->out && !s->answered)
		if (!submit_head(s))
			return -ENOMEM;
	while (has_bytes(x) && has_room(s))
		if (!queue_bytes(s))
			return -ENOMEM;
	if (s->unsent)
		resume(s);
	return has_bytes(x) ? -EAGAIN : 0;
}

static void protocol_end(struct http_exchange *x)
{
	resume(stream_of(x));
}

static enum http_read_result protocol_read(struct http_exchange *x)
{
	struct http3_stream *s = stream_of(x);

	if (!s->in)
		s->in = http_buffers_pop(&s->more);
	if (s->in)
		return HTTP_READ_BYTES;
	if (s->ended)
		return HTTP_READ_END;
	return s->closed ? HTTP_READ_RESET : HTTP_READ_NOTHING;
}

static bool protocol_watch(struct http_exchange *x)
{
	(void)x; /* the listener's socket is always read */
	return true;
}

static bool protocol_is_gone(const struct http_exchange *x)
{
	return container_of(x->in, const struct http3_stream, in)->closed;
}

/* Streams always run at the end of the iteration, so that their responses share packets. */
static void protocol_wake(struct http_exchange *x)
{
	http3_stream_ready(stream_of(x));
	http_conn_schedule(x->conn);
}

static void protocol_finish(struct http_exchange *x, enum end_reason reason)
{
	http_conn_schedule(x->conn);
	http3_stream_abort(stream_of(x), reason, NGHTTP3_H3_INTERNAL_ERROR);
}

static const struct http_protocol protocol = {
	.read = protocol_read,
	.send = protocol_send,
	.watch = protocol_watch,
	.is_gone = protocol_is_gone,
	.end = protocol_end,
	.drive = protocol_wake,
	.wake = protocol_wake,
	.finish = protocol_finish,
};

/* --- running --- */

/* Ends the exchange once the whole response is queued, and declines the rest of an upload. */
static void complete(struct http3_stream *s)
{
	s->trailers = s->x->response_trailers;
	s->x->response_trailers = (struct http_trailers){0};
	s->whole = true;
	end_exchange(s, END_ANSWERED);
	resume(s);
	if (!s->ended && !s->closed &&
		ngtcp2_conn_shutdown_stream_read(s->h3->quic, 0, s->id, NGHTTP3_H3_NO_ERROR) != 0)
		http3_fail_ngtcp2(s->h3, NGTCP2_ERR_NOMEM);
}

static void send_local(struct http3_stream *s)
{
	int error = s->x->status == 0 ? -ENOMEM : protocol_send(s->x);

	if (error == 0)
		complete(s);
	else if (error != -EAGAIN)
		http3_stream_abort(s, END_NO_MEMORY, NGHTTP3_H3_INTERNAL_ERROR);
	else
		http_proxy_arm_timer(s->x);
}

static void run_exchange(struct http3_stream *s)
{
	switch (s->x->phase == HTTP_PHASE_LOCAL ? HTTP_PROXY_LOCAL : http_proxy_run(s->x)) {
	case HTTP_PROXY_WAIT:
		break;
	case HTTP_PROXY_YIELD:
		http3_stream_ready(s);
		break;
	case HTTP_PROXY_LOCAL:
		send_local(s);
		break;
	case HTTP_PROXY_DONE:
		complete(s);
		break;
	case HTTP_PROXY_ENDED:
	case HTTP_PROXY_NEXT:
		if (s->x->phase == HTTP_PHASE_TUNNEL && http_relay_tunnel_is_over(s->x))
			complete(s);
		else
			http3_stream_abort(s, END_SERVER_RESET, NGHTTP3_H3_INTERNAL_ERROR);
		break;
	}
	give_window(s);
}

/* The stream ended normally, but the server has yet to read the rest of an upload or tunnel. */
static bool has_more_for_server(const struct http3_stream *s)
{
	return s->x && s->x->upstream && s->ended && s->whole;
}

void http3_stream_run(struct http3_stream *s)
{
	struct http3 *h3 = s->h3;

	if (s->awaits_begin && !s->closed)
		http3_stream_begin(s);
	list_del(&s->ready);
	if (s->x && (!s->closed || s->whole))
		run_exchange(s);
	if (s->closed && !has_more_for_server(s))
		http3_stream_free(
			s, h3->quic ? END_CLIENT_RESET : (enum end_reason)h3->conn.reason);
}

/* --- the request --- */

static void refuse_head(struct http3_stream *s)
{
	if (s->head.is_bad)
		http_exchange_refuse(
			s->x, 400, END_REQUEST_MALFORMED, "invalid header in an HTTP/3 request");
	else
		http_exchange_refuse(s->x, 431, END_REQUEST_TOO_LARGE,
			s->head.n_fields < HTTP_FIELDS_MAX ? "the request head is too large"
							   : "too many headers");
}

static bool write_head(struct http3_stream *s)
{
	char key[WEBSOCKET_KEY + 1] = "";

	if (s->x->asks_tunnel &&
		!websocket_new_key(&s->h3->conn.loop->prng, key, s->x->websocket_accept))
		return false;
	return mux_head_write(http3_pool(s->h3), &s->head, key, &s->in);
}

/* As with HTTP/2, the head passes through the HTTP/1 parser. */
void http3_stream_begin(struct http3_stream *s)
{
	struct http3 *h3 = s->h3;
	struct http_exchange *x = http_exchange_new(&h3->conn, &protocol, &s->in);

	s->awaits_begin = false;
	if (!x) {
		http3_stream_abort(s, END_NO_MEMORY, NGHTTP3_H3_REQUEST_REJECTED);
		return;
	}
	s->x = x;
	if (h3->n_exchanges++ == 0)
		http3_note_busy(h3);
	h3->conn.requests++;
	x->asks_tunnel = mux_head_asks_tunnel(&s->head);
	x->has_open_body = (!s->ended || s->more.bytes > 0) && !x->asks_tunnel;
	if (s->head.is_bad || s->head.is_too_large || !write_head(s))
		refuse_head(s);
	else if (http_head_parse(&x->head, http_buffer_held(s->in)) == HTTP_HEAD_DONE)
		http_exchange_begin(x);
	else
		http_exchange_refuse_head(x);
	if (x->phase == HTTP_PHASE_LOCAL)
		drop_body(s);
	mux_head_release(http3_pool(h3), &s->head);
	http3_stream_ready(s);
}
#endif
