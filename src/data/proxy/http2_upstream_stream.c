#include "data/http/account.h"
#include "data/http/wire/http2_limits.h"
#include "data/http/wire/http2_window.h"
#include "data/proxy/http2_upstream_internal.h"
#include "data/proxy/relay.h"

#include <errno.h>
#include <stdlib.h>

enum {
	SILENCE_MS = 1000,
	/* A connection takes no new streams after this many resets. The server's own rapid-reset guard
	 * would close it, with the requests of other clients. */
	CANCELLED_MAX = 100,
};

/* A pooled connection is often past its slow start, so the steps are large. */
static const struct http2_growth_rules response_rules = {.stream_window = HTTP2_UPSTREAM_WINDOW,
	.connection_window = HTTP2_UPSTREAM_ALL_WINDOWS,
	.factor = 4};

static struct http2_upstream_stream *stream_of(struct http_upstream *u)
{
	return container_of(u, struct http2_upstream_stream, up);
}

static void make_ready(struct http2_upstream_stream *st)
{
	if (list_is_empty(&st->ready))
		list_add_tail(&st->conn->ready, &st->ready);
}

/* --- setup and teardown --- */

struct http2_upstream_stream *http2_upstream_stream_new(
	struct http2_upstream *s, struct http_exchange *x)
{
	struct http2_upstream_stream *st = calloc(1, sizeof(*st));

	if (!st)
		return NULL;
	st->conn = s;
	st->up = (struct http_upstream){
		.proxy = s->proxy,
		.exchange = x,
		.server_id = s->id,
		.is_stream = true,
		.connected = s->established,
		.reused = s->served,
	};
	list_init(&st->up.of_server);
	list_init(&st->up.by_age);
	list_init(&st->ready);
	list_add_tail(&s->all, &st->all);
	s->n_streams++;
	return st;
}

/* Returns flow-control window to the server for the bytes that the relay has consumed. */
static void give_window(struct http2_upstream_stream *st)
{
	size_t now = st->body.bytes;

	if (st->in_is_body)
		now += http_buffer_held(st->up.in).n;
	if (now >= st->held || st->conn->dead)
		return;
	if (st->closed)
		nghttp2_session_consume_connection(st->conn->session, st->held - now);
	else
		nghttp2_session_consume(st->conn->session, st->id, st->held - now);
	st->conn->held -= st->held - now;
	st->held = now;
	http2_window_give(st->conn->session, st->conn->held);
	http2_upstream_schedule(st->conn);
}

/* Tests whether the connection may be dead: this request has no response and the server has sent
 * nothing for SILENCE_MS. */
static bool is_silent(const struct http2_upstream_stream *st)
{
	struct mono now = loop_now(st->conn->proxy->loop);

	return st->id != 0 && !st->answered && !st->closed &&
	       mono_diff_us(st->since, now) > SILENCE_MS * 1000 &&
	       mono_diff_us(st->conn->heard, now) > SILENCE_MS * 1000;
}

void http2_upstream_leave(struct http_upstream *u)
{
	struct http2_upstream_stream *st = stream_of(u);
	struct http2_upstream *s = st->conn;
	struct buffers *pool = http2_upstream_pool(s);

	s->closing |= is_silent(st);
	s->served |= st->ended;
	http_buffer_drop(pool, &u->in);
	http_buffers_drop(pool, &st->body);
	give_window(st);
	if (st->growth.grown > 0)
		http2_growth_release(&st->growth, s->proxy->loop);
	if (!s->dead && st->id != 0 && !st->closed) {
		nghttp2_session_set_stream_user_data(s->session, st->id, NULL);
		nghttp2_submit_rst_stream(s->session, NGHTTP2_FLAG_NONE, st->id, NGHTTP2_CANCEL);
		s->closing |= ++s->n_cancelled >= CANCELLED_MAX;
	}
	http2_upstream_head_release(pool, &st->head);
	list_del(&st->ready);
	list_del(&st->all);
	s->n_streams--;
	s->n_requests -= st->id != 0;
	http2_upstream_schedule(s);
	free(st);
}

static void on_connected(struct http2_upstream_stream *st)
{
	st->up.connected = true;
	http_account_server_opened(st->up.exchange);
	make_ready(st);
}

void http2_upstream_stream_lost(struct http2_upstream_stream *st, int error)
{
	if (!st->ended && st->error == 0)
		st->error = error;
	st->refused |= st->id == 0 && st->conn->established;
	st->closed = true;
	make_ready(st);
}

/* --- the request --- */

static bool is_request_whole(const struct http_exchange *x)
{
	return x->request_body.done && proxy_unsent(x).n == 0;
}

static uint32_t end_request(nghttp2_session *session, int32_t id, struct http_exchange *x)
{
	nghttp2_nv fields[HTTP_TRAILERS_MAX];
	size_t n = http_trailers_fields(&x->request_trailers, fields);

	if (n == 0 || nghttp2_submit_trailer(session, id, fields, n) != 0)
		return NGHTTP2_DATA_FLAG_EOF;
	return NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
}

static ssize_t on_read(nghttp2_session *session, int32_t id, uint8_t *buf, size_t length,
	uint32_t *flags, nghttp2_data_source *source, void *user)
{
	struct http2_upstream_stream *st = nghttp2_session_get_stream_user_data(session, id);
	struct http_exchange *x;
	struct span more;
	size_t n;

	(void)source;
	(void)user;
	if (!st)
		return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
	x = st->up.exchange;
	more = proxy_unsent(x);
	n = more.n < length ? more.n : length;
	if (n > 0 && more.p) {
		memcpy(buf, more.p, n);
		http_relay_sent(x, n);
	}
	if (n > 0 && proxy_unsent(x).n == 0)
		make_ready(st); /* read more body; waking with n == 0 would loop forever */
	if (is_request_whole(x))
		*flags |= end_request(session, id, x);
	else if (n == 0)
		st->deferred = true;
	return st->deferred ? NGHTTP2_ERR_DEFERRED : (ssize_t)n;
}

/* Marks the request as unprocessed, so that it can be retried on another connection. */
static int refuse(struct http2_upstream_stream *st)
{
	st->refused = true;
	st->error = ECONNRESET;
	return -ECONNRESET;
}

static int submit(struct http2_upstream_stream *st, struct http_exchange *x)
{
	const nghttp2_data_provider body = {.read_callback = on_read};
	struct http_buffer *b = x->proxy->to_server;
	size_t len, n;
	nghttp2_nv *fields = http2_upstream_request(b->bytes + b->start, http_buffer_held(b).n,
		st->conn->link.tls ? "https" : http_conn_scheme(x->conn), &len, &n);
	bool empty;

	if (!fields)
		return -ENOMEM;
	http_relay_sent(x, len);
	empty = is_request_whole(x) && !x->request_trailers.lines;
	st->id = nghttp2_submit_request(
		st->conn->session, NULL, fields, n, empty ? NULL : &body, st);
	free(fields);
	if (st->id > 0) {
		st->conn->n_requests++;
		return 0;
	}
	st->id = 0;
	st->conn->closing = true; /* stream IDs are exhausted, or the server sent GOAWAY */
	return refuse(st);
}

int http2_upstream_send(struct http_exchange *x)
{
	struct http2_upstream_stream *st = stream_of(x->proxy->upstream);
	struct http2_upstream *s = st->conn;

	if (st->error)
		return -st->error;
	if (!s->established || (st->id != 0 && !st->deferred))
		return -EAGAIN; /* nghttp2 pulls more of the body through on_read() */
	if (st->closed)
		return -EPIPE;
	http2_upstream_schedule(s);
	if (st->id == 0) {
		st->since = loop_now(s->proxy->loop);
		return s->closing || s->n_requests >= http2_upstream_streams_max(s) ? refuse(st)
										    : submit(st, x);
	}
	st->deferred = false;
	nghttp2_session_resume_data(s->session, st->id);
	return 0;
}

/* --- the response --- */

ssize_t http2_upstream_read(struct http_upstream *u)
{
	struct http2_upstream_stream *st = stream_of(u);

	if (!u->in && st->body.first) {
		u->in = http_buffers_pop(&st->body);
		st->in_is_body = true;
	}
	give_window(st);
	if (u->in)
		return (ssize_t)http_buffer_held(u->in).n;
	if (st->ended)
		return 0;
	if (st->error)
		return -st->error;
	if (!st->closed && st->answered)
		http2_growth_drained(&st->conn->growth, &st->growth, &response_rules,
			st->conn->proxy->loop, st->conn->session, st->id);
	return -EAGAIN;
}

bool http2_upstream_body_done(struct http_upstream *u)
{
	struct http2_upstream_stream *st = stream_of(u);

	return st->ended && !st->body.first;
}

bool http2_upstream_awaits_request(struct http_upstream *u)
{
	const struct http2_upstream_stream *st = stream_of(u);

	return !st->closed && !st->error &&
	       nghttp2_session_get_stream_local_close(st->conn->session, st->id) == 0;
}

const struct addr *http2_upstream_addr(struct http_upstream *u)
{
	return &stream_of(u)->conn->to.addr;
}

const struct link *http2_upstream_link(struct http_upstream *u)
{
	return &stream_of(u)->conn->link;
}

void http2_upstream_abort(struct http_upstream *u)
{
	struct http2_upstream_stream *st = stream_of(u);

	st->error = ECONNRESET;
	make_ready(st);
	http2_upstream_schedule(st->conn);
}

void http2_upstream_timed_out(struct http_upstream *u)
{
	if (u->is_stream)
		stream_of(u)->conn->closing = true;
}

bool http2_upstream_refused(struct http_upstream *u)
{
	return u->is_stream && stream_of(u)->refused;
}

/* --- nghttp2 callbacks: they record events, which are handled after nghttp2 returns --- */

static void fail(struct http2_upstream_stream *st, int error)
{
	st->error = error;
	nghttp2_submit_rst_stream(
		st->conn->session, NGHTTP2_FLAG_NONE, st->id, NGHTTP2_PROTOCOL_ERROR);
	make_ready(st);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
	size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags, void *user)
{
	struct http2_upstream_stream *st =
		nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
	struct http2_upstream *s = user;

	(void)flags;
	if (st && http2_head_is_endless(&st->fields, name_len + value_len)) {
		st->error = EPROTO;
		make_ready(st);
		return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
	}
	if (!st || st->error)
		return 0;
	if (!st->answered)
		http2_upstream_head_add(http2_upstream_pool(s), &st->head, span_of(name, name_len),
			span_of(value, value_len));
	else if (!http_trailers_add(http2_upstream_pool(s), &st->up.exchange->response_trailers,
			 span_of(name, name_len), span_of(value, value_len)))
		fail(st, EPROTO);
	return 0;
}

/* Passes a complete response head to the relay. Returns false if it is malformed, or ends the stream
 * although more must follow. */
static bool take_head(struct http2_upstream_stream *st, bool last)
{
	unsigned status = st->head.status;
	bool bodiless =
		status == 204 || status == 304 || st->up.exchange->request.method == HTTP_HEAD;

	st->has_length = bodiless || st->head.has_length;
	st->body_left = bodiless ? 0 : st->head.length;
	if (last && (status < 200 || st->body_left > 0))
		return false;
	if (!http2_upstream_head_write(http2_upstream_pool(st->conn), &st->head, &st->up.in))
		return false;
	st->answered = status >= 200;
	return true;
}

/* Counts body bytes. Returns false if they precede the final head or exceed Content-Length. */
static bool count_body(struct http2_upstream_stream *st, size_t n)
{
	if (!st->answered || (st->has_length && n > st->body_left))
		return false;
	if (st->has_length)
		st->body_left -= n;
	return true;
}

/* Enforces the order of RFC 9113 8.1: interim heads, the final head, the body, and trailers that end the stream. */
static void on_message_frame(struct http2_upstream_stream *st, const nghttp2_frame *frame)
{
	bool last = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0, valid;

	if (st->error)
		return;
	if (!st->answered)
		valid = frame->hd.type == NGHTTP2_HEADERS && take_head(st, last);
	else
		valid = last ? st->body_left == 0 : frame->hd.type == NGHTTP2_DATA;
	if (!valid) {
		fail(st, EPROTO);
		return;
	}
	st->ended |= last;
	make_ready(st);
}

static void on_settings(struct http2_upstream *s)
{
	if (s->established)
		return;
	s->established = true;
	list_for_each (it, &s->all)
		on_connected(container_of(it, struct http2_upstream_stream, all));
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
	struct http2_upstream *s = user;
	struct http2_upstream_stream *st =
		nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);

	switch (frame->hd.type) {
	case NGHTTP2_HEADERS:
	case NGHTTP2_DATA:
		if (st)
			on_message_frame(st, frame);
		break;
	case NGHTTP2_SETTINGS:
		if (frame->hd.flags & NGHTTP2_FLAG_ACK)
			http2_growth_measure(&s->growth, s->heard);
		else
			on_settings(s);
		break;
	case NGHTTP2_GOAWAY: /* nghttp2 closes the unprocessed streams as refused */
		s->closing = true;
		break;
	default:
		break;
	}
	return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
	size_t length, void *user)
{
	struct http2_upstream_stream *st = nghttp2_session_get_stream_user_data(session, id);
	struct http2_upstream *s = user;

	(void)flags;
	if (st && !st->error && !count_body(st, length))
		fail(st, EPROTO);
	if (!st || st->error) { /* discard data of an abandoned or failed stream */
		nghttp2_session_consume(session, id, length);
		http2_window_give(session, s->held);
		return 0;
	}
	if (!http_buffers_put(http2_upstream_pool(s), &st->body, span_of(data, length))) {
		nghttp2_session_consume(session, id, length);
		fail(st, ENOMEM);
		return 0;
	}
	http2_growth_receive(&st->growth, s->proxy->loop, length);
	st->held += length;
	s->held += length;
	http2_window_give(session, s->held);
	make_ready(st);
	return 0;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t code, void *user)
{
	struct http2_upstream_stream *st = nghttp2_session_get_stream_user_data(session, id);

	(void)user;
	if (!st)
		return 0;
	st->refused = code == NGHTTP2_REFUSED_STREAM && !st->answered;
	if (!st->ended)
		st->up.exchange->reset_code = code;
	http2_upstream_stream_lost(st, code == NGHTTP2_PROTOCOL_ERROR ? EPROTO : ECONNRESET);
	return 0;
}

void http2_upstream_stream_callbacks(nghttp2_session_callbacks *on)
{
	nghttp2_session_callbacks_set_on_header_callback(on, on_header);
	nghttp2_session_callbacks_set_on_frame_recv_callback(on, on_frame);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(on, on_data);
	nghttp2_session_callbacks_set_on_stream_close_callback(on, on_close);
}
