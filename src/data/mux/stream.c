#include "data/mux/stream.h"

#include "data/http/account.h"
#include "data/proxy/head_writer.h"
#include "data/proxy/proxy.h"
#include "data/proxy/relay.h"

#include <errno.h>
#include <sys/param.h>

enum {
	CROWDED_BYTES = 256 << 10, /* half of the smallest upload window of a connection */
	UNREAD_MAX = 64 << 20,
};

/* --- flow control --- */

/* A server may read one upload at a time, so unread ones must not close the window of their connection.
 * While memory is ample, only the streams' own windows bound them. */
static void credit_connection(struct mux *m, size_t consumed)
{
	const struct memory_watch *memory = &m->conn->loop->memory;
	bool is_ample = m->unread <= UNREAD_MAX && memory->used < memory->limit / 2;
	size_t n = is_ample ? m->owed : MIN(consumed, m->owed);

	m->owed -= n;
	m->ops->credit_connection(m, n);
}

void mux_stream_hold(struct mux_stream *s, size_t n)
{
	s->held += n;
	s->mux->unread += n;
	s->mux->owed += n;
	credit_connection(s->mux, 0);
}

/* Returns flow control credit for the body bytes that were consumed or dropped. */
static void give_window(struct mux_stream *s)
{
	size_t before = s->held, now = http_buffer_held(s->in).n + s->more.bytes;

	if (now >= before)
		return;
	s->held = now;
	s->mux->unread -= before - now;
	credit_connection(s->mux, before - now);
	s->mux->ops->credit_stream(s, before - now);
}

/* --- ending a stream --- */

static void drop_body(struct mux_stream *s)
{
	http_buffer_drop(mux_pool(s->mux), &s->in);
	if (s->more.first)
		http_buffers_drop(mux_pool(s->mux), &s->more);
	give_window(s);
}

static void end_exchange(struct mux_stream *s, enum end_reason reason)
{
	struct http_exchange *x = s->x;

	s->awaits_begin = false;
	if (x) {
		if (x->reason == END_ANSWERED)
			x->reason = (uint8_t)reason;
		s->x = NULL;
		s->active = x->active;
		http_account_end(x);
		http_exchange_free(x);
		if (--s->mux->n_exchanges == 0)
			s->mux->ops->set_busy(s->mux, false);
	}
	drop_body(s);
}

static void free_stream(struct mux_stream *s, enum end_reason reason)
{
	end_exchange(s, reason);
	mux_head_release(mux_pool(s->mux), &s->head);
	http_trailers_drop(mux_pool(s->mux), &s->trailers);
	list_del(&s->ready);
	list_del(&s->all);
	s->mux->n_open--;
	s->mux->ops->free(s);
}

void mux_stream_abort(struct mux_stream *s, enum end_reason reason, uint64_t code)
{
	/* This code is a tunnel's equivalent of a TCP reset (RFC 8441 5, RFC 9220 3). */
	if (s->x && s->x->phase == HTTP_PHASE_TUNNEL)
		code = s->mux->ops->cancelled;
	end_exchange(s, reason);
	if (s->closed) /* running the stream frees it */
		mux_stream_ready(s);
	else
		s->mux->ops->reset(s, code);
}

/* --- struct http_protocol --- */

static struct mux_stream *stream_of(const struct http_exchange *x)
{
	return container_of(x->in, struct mux_stream, in);
}

/* Submits the head that starts x->out. Returns false if it is too large or memory is short. */
static bool submit_head(struct mux_stream *s)
{
	struct http_exchange *x = s->x;
	struct span bytes = http_buffer_held(x->out);
	nghttp2_nv fields[MUX_FIELDS_MAX];
	struct http_head h;
	char status[3];
	bool is_last, ok;
	size_t n;

	http_head_begin(&h, HTTP_RESPONSE);
	if (http_head_parse(&h, bytes) != HTTP_HEAD_DONE)
		return false;
	n = mux_head_fields(&h, x->out->bytes + x->out->start, status, fields);
	s->answered = h.status >= 200 || x->phase == HTTP_PHASE_TUNNEL;
	is_last = s->answered && h.len == bytes.n && x->rest.n == 0 && mux_response_done(x) &&
		  !x->response_trailers.lines;
	ok = s->mux->ops->submit_head(s, fields, n, is_last);
	if (s->answered)
		mux_guard_response(&s->mux->guard);
	http_buffer_take(mux_pool(s->mux), &x->out, h.len);
	http_account_response(x, h.len);
	return ok;
}

static int protocol_send(struct http_exchange *x)
{
	struct mux_stream *s = stream_of(x);

	if (s->closed)
		return mux_has_bytes(x) ? -ECONNRESET : 0;
	while (x->out && !s->answered)
		if (!submit_head(s))
			return -ENOMEM;
	return s->mux->ops->send_body(s);
}

static enum http_read_result protocol_read(struct http_exchange *x)
{
	struct mux_stream *s = stream_of(x);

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
	(void)x; /* the connection watches the socket */
	return true;
}

static bool protocol_is_gone(const struct http_exchange *x)
{
	return stream_of(x)->closed;
}

static bool protocol_lacks_window(const struct http_exchange *x)
{
	return stream_of(x)->mux->owed >= CROWDED_BYTES;
}

static void protocol_end(struct http_exchange *x)
{
	stream_of(x)->mux->ops->resume(stream_of(x));
}

static void protocol_drive(struct http_exchange *x)
{
	mux_stream_ready(stream_of(x));
	stream_of(x)->mux->ops->drive(x->conn);
}

/* Defers the stream, so that the responses of one loop iteration share a send. */
static void protocol_wake(struct http_exchange *x)
{
	mux_stream_ready(stream_of(x));
	http_conn_schedule(x->conn);
}

static void protocol_finish(struct http_exchange *x, enum end_reason reason)
{
	struct mux *m = stream_of(x)->mux;

	mux_stream_abort(stream_of(x), reason, m->ops->internal_error);
	if (reason == END_CLIENT_STALLED && m->n_exchanges == 0 &&
		http_conn_is_contended(m->conn, HTTP_CONTENTION_MS))
		http_conn_finish(m->conn, reason);
	else
		m->ops->drive(m->conn);
}

static const struct http_protocol protocol = {
	.read = protocol_read,
	.send = protocol_send,
	.watch = protocol_watch,
	.is_gone = protocol_is_gone,
	.lacks_window = protocol_lacks_window,
	.end = protocol_end,
	.drive = protocol_drive,
	.wake = protocol_wake,
	.finish = protocol_finish,
};

/* --- the request --- */

void mux_stream_init(struct mux_stream *s, struct mux *m, int64_t id)
{
	s->mux = m;
	s->id = id;
	s->active = loop_now(m->conn->loop);
	list_init(&s->ready);
	list_add_tail(&m->all, &s->all);
	m->n_open++;
}

static void refuse_head(struct mux_stream *s)
{
	if (s->head.is_bad)
		http_exchange_refuse(s->x, 400, END_REQUEST_MALFORMED, s->mux->ops->invalid_header);
	else
		http_exchange_refuse(s->x, 431, END_REQUEST_TOO_LARGE,
			s->head.n_fields < HTTP_FIELDS_MAX ? "the request head is too large"
							   : http_too_many_headers);
}

static bool write_head(struct mux_stream *s)
{
	char key[WEBSOCKET_KEY + 1] = "";

	if (s->x->asks_tunnel &&
		!websocket_new_key(&s->x->conn->loop->prng, key, s->x->websocket_accept))
		return false;
	return mux_head_write(mux_pool(s->mux), &s->head, key, &s->in);
}

void mux_stream_begin(struct mux_stream *s)
{
	struct mux *m = s->mux;
	struct http_exchange *x = http_exchange_new(m->conn, &protocol, &s->in);

	s->awaits_begin = false;
	if (!x) {
		mux_stream_abort(s, END_NO_MEMORY, m->ops->refused);
		return;
	}
	s->x = x;
	if (m->n_exchanges++ == 0)
		m->ops->set_busy(m, true);
	m->conn->requests++;
	memory_watch_charge(&m->conn->loop->memory, m->conn->loop,
		MEMORY_WATCH_STREAM_BYTES + 2 * (uint64_t)s->head.total);
	mux_guard_request(&m->guard);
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
	mux_head_release(mux_pool(m), &s->head);
	mux_stream_ready(s);
	if (x->reason ==
		END_LIMIT_MEMORY) { /* a 503 would stay in memory until the client reads it */
		x->status = 0;
		mux_stream_abort(s, END_LIMIT_MEMORY, m->ops->refused);
	}
}

bool mux_stream_add_trailer(struct mux_stream *s, struct span name, struct span value)
{
	return !s->x || !head_writer_keeps_trailer(s->x, name) ||
	       http_trailers_add(mux_pool(s->mux), &s->x->request_trailers, name, value);
}

/* --- running a stream --- */

/* Ends the exchange once the whole response is submitted. The trailers stay with the stream until the protocol library asks for the end of the body. */
static void complete(struct mux_stream *s)
{
	s->trailers = s->x->response_trailers;
	s->x->response_trailers = (struct http_trailers){0};
	s->whole = true;
	end_exchange(s, END_ANSWERED);
	s->mux->ops->resume(s);
	if (!s->ended && !s->closed)
		s->mux->ops->stop_upload(s);
}

static void send_local(struct mux_stream *s)
{
	int error = s->x->status == 0 ? -ENOMEM : protocol_send(s->x);

	if (error == 0)
		complete(s);
	else if (error != -EAGAIN)
		mux_stream_abort(s, END_NO_MEMORY, s->mux->ops->internal_error);
	else
		http_exchange_arm_timer(s->x);
}

/* Handles an exchange that the proxy has ended. That is an error, unless both sides closed a tunnel. */
static void on_proxy_ended(struct mux_stream *s)
{
	const struct mux_ops *ops = s->mux->ops;
	uint32_t code = ops->relays_reset_code ? s->x->reset_code : 0;

	if (s->x->phase == HTTP_PHASE_TUNNEL && http_relay_tunnel_is_over(s->x))
		complete(s);
	else
		mux_stream_abort(s, END_SERVER_RESET, code ? code : ops->internal_error);
}

static void run_exchange(struct mux_stream *s)
{
	switch (s->x->phase == HTTP_PHASE_LOCAL ? HTTP_PROXY_LOCAL : http_proxy_run(s->x)) {
	case HTTP_PROXY_WAIT:
		break;
	case HTTP_PROXY_YIELD:
		mux_stream_ready(s);
		break;
	case HTTP_PROXY_LOCAL:
		send_local(s);
		break;
	case HTTP_PROXY_DONE:
		complete(s);
		break;
	case HTTP_PROXY_ENDED:
	case HTTP_PROXY_NEXT:
		on_proxy_ended(s);
		break;
	}
	give_window(s);
}

bool mux_stream_has_more_for_server(const struct mux_stream *s)
{
	return s->x && http_proxy_has_server(s->x) && s->ended && s->whole &&
	       s->mux->n_open <= MUX_STREAMS_MAX;
}

static void run_stream(struct mux_stream *s)
{
	if (s->awaits_begin && !s->closed)
		mux_stream_begin(s);
	list_del(&s->ready);
	if (s->x && (!s->closed || (s->whole && !s->abandoned)))
		run_exchange(s);
	if (s->x && s->abandoned && s->whole) /* the server would wait for the rest of the body */
		complete(s);
	if (s->closed && !mux_stream_has_more_for_server(s))
		free_stream(s, s->mux->close_reason);
}

/* --- all streams of a connection --- */

void mux_init(struct mux *m, struct http_conn *c, const struct mux_ops *ops)
{
	m->conn = c;
	m->ops = ops;
	m->close_reason = END_CLIENT_RESET;
	list_init(&m->all);
	list_init(&m->ready);
	mux_guard_init(&m->guard, loop_now(c->loop));
	c->mux = m;
}

bool mux_run_ready(struct mux *m)
{
	if (list_is_empty(&m->ready))
		return false;
	list_add_tail(&m->ready, &m->mark);
	while (m->ready.next != &m->mark && !m->paused)
		run_stream(container_of(m->ready.next, struct mux_stream, ready));
	list_del(&m->mark);
	return true;
}

void mux_free_streams(struct mux *m, enum end_reason reason)
{
	list_for_each_safe (it, &m->all)
		free_stream(container_of(it, struct mux_stream, all), reason);
}

bool mux_filter(struct http_conn *c, http_keeps_fn *keeps, const void *arg, enum end_reason reason)
{
	list_for_each (it, &c->mux->all) {
		struct mux_stream *s = container_of(it, struct mux_stream, all);

		if (!s->x || keeps(s->x, arg))
			continue;
		mux_stream_abort(s, reason, c->mux->ops->internal_error);
		http_conn_schedule(c);
	}
	return true;
}

struct http_exchange *mux_exchange(const struct http_conn *c)
{
	list_for_each (it, &c->mux->all) {
		struct mux_stream *s = container_of(it, struct mux_stream, all);

		if (s->x)
			return s->x;
	}
	return NULL;
}
