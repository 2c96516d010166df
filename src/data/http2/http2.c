#include "base/bug.h"
#include "data/http/account.h"
#include "data/http/wire/http2_limits.h"
#include "data/http/wire/http2_window.h"
#include "data/http2/internal.h"
#include "data/mux/holding.h"
#include "runtime/http2_option.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
	STEPS_PER_ITERATION = 16, /* per connection, so that other clients get to run */
	GATHER = 16384,		  /* bytes of frames to collect for one send */
	GOAWAY_ACK_MS = 2000,	  /* wait for the client to acknowledge the first GOAWAY */
	REST_MS = 300, /* idle time before the session is packed; longer than a round trip */
	/* nghttp2 1.65.0 no longer remembers closed streams: see on_begin_frame(). */
	FORGETS_CLOSED = 0x014100,
	SESSION_BYTES = 16 << 10, /* estimates for weigh() */
	QUEUED_FRAME_BYTES = 256,
};

/* --- GOAWAY --- */

/* Sends the first of two GOAWAYs (RFC 9113 6.8). New streams are accepted until the client
 * acknowledges the PING that follows. */
static void start_shutdown(struct http2 *h2, enum end_reason reason)
{
	h2->mux.conn->reason = (uint8_t)reason;
	h2->drains = true;
	nghttp2_submit_shutdown_notice(h2->session);
}

static bool awaits_goaway_ack(const struct http2 *h2)
{
	return h2->drains && !h2->refuses;
}

uint64_t http2_idle_ms(const struct http2 *h2)
{
	return awaits_goaway_ack(h2) ? GOAWAY_ACK_MS
				     : http_conn_listener(h2->mux.conn)->timeouts.idle_ms;
}

static void send_final_goaway(struct http2 *h2)
{
	h2->refuses = true;
	nghttp2_submit_goaway(h2->session, NGHTTP2_FLAG_NONE,
		nghttp2_session_get_last_proc_stream_id(h2->session), NGHTTP2_NO_ERROR, NULL, 0);
}

/* --- nghttp2 callbacks: they only record events, and streams run after nghttp2 returns --- */

/* Ends the connection if a new stream ID is lower than an earlier one (RFC 9113 5.1.1). nghttp2
 * would ignore the frame like a late frame of a closed stream. The check relies on nghttp2
 * remembering as many closed streams as may be open. Version 1.65 and later do not, so the check is
 * off there: late trailers must not end a connection. */
static int on_begin_frame(nghttp2_session *session, const nghttp2_frame_hd *hd, void *user)
{
	(void)user;
	if (hd->type == NGHTTP2_HEADERS && hd->stream_id % 2 == 1 &&
		hd->stream_id < nghttp2_session_get_last_proc_stream_id(session) &&
		!nghttp2_session_find_stream(session, hd->stream_id))
		nghttp2_session_terminate_session(session, NGHTTP2_PROTOCOL_ERROR);
	return 0;
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
	struct http2 *h2 = user;
	struct http2_stream *s;

	if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
		return 0;
	if (h2->refuses) /* the final GOAWAY tells the client to retry this request */
		return 0;
	s = calloc(1, sizeof(*s));
	if (!s)
		return NGHTTP2_ERR_CALLBACK_FAILURE;
	mux_stream_init(&s->base, &h2->mux, frame->hd.stream_id);
	http2_early_init(&s->base);
	if (!nghttp2_session_get_stream_user_data(session, frame->hd.stream_id))
		nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, &s->base);
	return 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
	size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags, void *user)
{
	struct http2 *h2 = user;
	struct mux_stream *s = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);

	(void)flags;
	if (s && http2_head_is_endless(&s->fields, name_len + value_len)) {
		mux_guard_stream_error(&h2->mux.guard);
		return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
	}
	if (s && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
		http2_early_note_header(s, span_of(name, name_len), span_of(value, value_len));
		mux_head_add(mux_pool(&h2->mux), &s->head, span_of(name, name_len),
			span_of(value, value_len));
	} else if (s &&
		   !mux_stream_add_trailer(s, span_of(name, name_len), span_of(value, value_len))) {
		nghttp2_submit_rst_stream(
			session, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_ENHANCE_YOUR_CALM);
	}
	return 0;
}

static bool is_ping_ack(const nghttp2_frame *frame)
{
	return frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK);
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
	struct http2 *h2 = user;
	struct mux_stream *s = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);

	if (is_ping_ack(frame) && http2_early_take_ack(session, &frame->ping))
		return 0;
	if (is_ping_ack(frame) && awaits_goaway_ack(h2)) {
		send_final_goaway(h2);
		return 0;
	}
	h2->last_frame = loop_now(h2->mux.conn->loop);
	if (frame->hd.type == NGHTTP2_SETTINGS && (frame->hd.flags & NGHTTP2_FLAG_ACK))
		http2_growth_measure(&h2->growth, h2->last_frame);
	if (frame->hd.type == NGHTTP2_RST_STREAM && s && s->x && !s->answered)
		mux_guard_cancel(&h2->mux.guard, mono_diff_us(s->x->started, h2->last_frame));
	if (!s || (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA))
		return 0;
	s->ended |= (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
	if (s->ended)
		http2_early_note_end(s);
	if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST)
		mux_stream_begin(s);
	else if (s->ended)
		mux_stream_ready(s);
	if (h2->mux.conn->loop->draining &&
		!h2->drains) /* the drain began during the TLS handshake */
		start_shutdown(h2, END_STOPPING);
	return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
	size_t length, void *user)
{
	struct http2 *h2 = user;
	struct mux_stream *s = nghttp2_session_get_stream_user_data(session, id);

	(void)flags;
	if (s)
		http2_early_note_data(s, length);
	if (!s || !s->x || s->x->phase == HTTP_PHASE_LOCAL) { /* discard an unwanted body */
		nghttp2_session_consume(session, id, length);
		http2_window_give(session, h2->mux.owed);
		return 0;
	}
	if (!http_buffers_put(mux_pool(&h2->mux), &s->more, span_of(data, length))) {
		nghttp2_session_consume_connection(session, length);
		nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, id, NGHTTP2_INTERNAL_ERROR);
		return 0;
	}
	mux_guard_progress(&h2->mux.guard, length);
	mux_stream_hold(s, length);
	http2_growth_receive(&http2_stream_of(s)->growth, h2->mux.conn->loop, length);
	mux_stream_ready(s);
	return 0;
}

/* Charges the flood guard when nghttp2 resets a running stream for a client error, such as a body
 * that does not match Content-Length. That wastes as much work as a reset by the client. Internal
 * errors are not charged. */
static void note_reset(struct mux_stream *s, uint32_t code)
{
	if (!s->x || code == NGHTTP2_INTERNAL_ERROR)
		return;
	if (s->x->reason == END_ANSWERED &&
		(code == NGHTTP2_PROTOCOL_ERROR || code == NGHTTP2_FLOW_CONTROL_ERROR ||
			code == NGHTTP2_STREAM_CLOSED))
		s->x->reason = END_REQUEST_MALFORMED;
	mux_guard_stream_error(&s->mux->guard);
}

static int on_sent(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
	struct mux_stream *s = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
	bool last = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
	struct http2 *h2 = user;

	if (frame->hd.type == NGHTTP2_DATA || frame->hd.type == NGHTTP2_HEADERS)
		mux_guard_progress(&h2->mux.guard, frame->hd.length);
	if (frame->hd.type == NGHTTP2_GOAWAY && awaits_goaway_ack(h2))
		nghttp2_submit_ping(
			/* a PING queued earlier would overtake the GOAWAY */
			session, NGHTTP2_FLAG_NONE, NULL);
	/* nghttp2 ends the session by itself after a connection error. */
	if (frame->hd.type == NGHTTP2_GOAWAY && frame->goaway.error_code != NGHTTP2_NO_ERROR &&
		h2->mux.conn->reason == END_CLIENT_CLOSED)
		h2->mux.conn->reason = frame->goaway.error_code == NGHTTP2_ENHANCE_YOUR_CALM
					       ? END_CLIENT_FLOOD
					       : END_REQUEST_MALFORMED;
	if (frame->hd.type == NGHTTP2_RST_STREAM)
		h2->was_malformed |= frame->rst_stream.error_code == NGHTTP2_PROTOCOL_ERROR;
	if (s && frame->hd.type == NGHTTP2_RST_STREAM)
		note_reset(s, frame->rst_stream.error_code);
	if (!s || !last || (frame->hd.type != NGHTTP2_DATA && frame->hd.type != NGHTTP2_HEADERS))
		return 0;
	http2_stream_of(s)->sent = true;
	http2_early_stop_upload(s);
	return 0;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t code, void *user)
{
	struct mux_stream *s = nghttp2_session_get_stream_user_data(session, id);

	(void)code;
	(void)user;
	if (!s)
		return 0;
	s->closed = true;
	mux_stream_ready(s);
	return 0;
}

/* --- outgoing frames --- */

static bool reserve_output(struct http2 *h2, size_t n)
{
	return http_buffer_reserve(
		mux_pool(&h2->mux), &h2->out, h2->out || n > GATHER ? n : GATHER);
}

uint8_t *http2_reserve_data(struct http2 *h2, size_t length)
{
	if (!reserve_output(h2, HTTP2_FRAME_HEADER + length))
		return NULL;
	return h2->out->bytes + h2->out->end + HTTP2_FRAME_HEADER;
}

/* Writes the header of the DATA frame whose payload the read callback has just put in the
 * output. */
static int on_send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *header,
	size_t length, nghttp2_data_source *source, void *user)
{
	struct http2 *h2 = user;

	(void)session;
	(void)frame;
	(void)source;
	BUG_ON(http_buffer_room(h2->out) < HTTP2_FRAME_HEADER + length);
	http_buffer_put(h2->out, span_of(header, HTTP2_FRAME_HEADER));
	h2->out->end += (uint32_t)length;
	return http_buffer_held(h2->out).n < GATHER ? 0 : NGHTTP2_ERR_PAUSE;
}

/* --- the session --- */

static int open_session(struct http2 *h2)
{
	nghttp2_session_callbacks *on;
	nghttp2_session *session;
	nghttp2_option *option;
	nghttp2_mem mem;
	int error;

	if (!http2_memory_init(&h2->memory, mux_pool(&h2->mux), &mem) ||
		nghttp2_session_callbacks_new(&on) != 0)
		return -1;
	if (nghttp2_option_new(&option) != 0) {
		nghttp2_session_callbacks_del(on);
		return -1;
	}
	if (!nghttp2_version(FORGETS_CLOSED))
		nghttp2_session_callbacks_set_on_begin_frame_callback(on, on_begin_frame);
	nghttp2_session_callbacks_set_on_begin_headers_callback(on, on_begin_headers);
	nghttp2_session_callbacks_set_on_header_callback(on, on_header);
	/* Pass invalid headers on too, so that they get a 400 as in HTTP/1 and HTTP/3. */
	nghttp2_session_callbacks_set_on_invalid_header_callback(on, on_header);
	nghttp2_session_callbacks_set_on_frame_recv_callback(on, on_frame);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(on, on_data);
	nghttp2_session_callbacks_set_on_frame_send_callback(on, on_sent);
	nghttp2_session_callbacks_set_on_stream_close_callback(on, on_close);
	nghttp2_session_callbacks_set_send_data_callback(on, on_send_data);
	nghttp2_option_set_no_auto_window_update(option, 1);
	http2_limits_set(option);
	http2_option_allow_blanks(option);
	error = nghttp2_session_server_new3(&session, on, h2, option, &mem);
	h2->session = error == 0 ? session : NULL;
	h2->memory.is_sealed = true;
	nghttp2_option_del(option);
	nghttp2_session_callbacks_del(on);
	return error;
}

/* Ends all streams, frees the session, and hands the connection back to the frontend. */
static void end_session(struct http_conn *c, enum end_reason reason)
{
	struct http2 *h2 = http2_of(c->mux);

	loop_stop_timer(c->loop, &h2->rest);
	http2_memory_unpack(&h2->memory);
	mux_free_streams(&h2->mux, reason);
	nghttp2_session_del(h2->session);
	http2_memory_release(&h2->memory, mux_pool(&h2->mux));
	http_buffer_drop(mux_pool(&h2->mux), &h2->out);
	c->ops = h2->http1_ops;
	c->mux = NULL;
	free(h2);
}

/* --- socket I/O --- */

/* Consumes bytes up to the end of a frame's header or payload, and returns nghttp2's result. The guard collects each header, so that it can be filtered whole. */
static ssize_t receive_part(struct http2 *h2, struct span *bytes)
{
	struct mux_guard *g = &h2->mux.guard;
	bool is_payload = g->payload_left > 0;
	size_t wanted = is_payload ? g->payload_left : (size_t)HTTP2_FRAME_HEADER - g->header_len;
	struct span part = span_of(bytes->p, MIN(bytes->n, wanted));

	*bytes = span_of(bytes->p + part.n, bytes->n - part.n);
	mux_guard_input(g, part, loop_now(h2->mux.conn->loop));
	if (is_payload)
		return nghttp2_session_mem_recv(h2->session, part.p, part.n);
	if (part.n < wanted)
		return 0;
	http2_early_filter_frame(h2->session, g->header);
	return nghttp2_session_mem_recv(h2->session, g->header, HTTP2_FRAME_HEADER);
}

static void process_input(struct http2 *h2, struct span bytes)
{
	ssize_t n = 0;
	bool flooded;

	while (bytes.n > 0 && n >= 0)
		n = receive_part(h2, &bytes);
	flooded = n == NGHTTP2_ERR_FLOODED || mux_guard_tripped(&h2->mux.guard);
	if (n >= 0 && !flooded)
		return;
	h2->mux.conn->reason = flooded ? END_CLIENT_FLOOD : END_REQUEST_MALFORMED;
	nghttp2_session_terminate_session(
		h2->session, flooded ? NGHTTP2_ENHANCE_YOUR_CALM : NGHTTP2_PROTOCOL_ERROR);
	h2->over = true;
}

/* Reads once from the client, and returns true if data arrived or the input ended. Does not read
 * from a client that is not reading its responses. */
static bool read_frames(struct http2 *h2)
{
	struct http_conn *c = h2->mux.conn;
	ssize_t n;

	if (!c->link.readable || h2->over || (c->link.blocked && h2->out))
		return false;
	n = link_recv(&c->link, c->loop->scratch, LOOP_SCRATCH_BYTES);
	if (n == -EAGAIN)
		return false;
	if (n <= 0) {
		c->reason = n == 0 ? END_CLIENT_CLOSED : END_CLIENT_RESET;
		h2->over = true;
		return true;
	}
	http_account_read(c, (size_t)n);
	process_input(h2, span_of(c->loop->scratch, (size_t)n));
	return true;
}

/* Adds frames to h2->out until it fills a TLS record. Returns true if it holds any. */
static bool gather(struct http2 *h2)
{
	while (http_buffer_held(h2->out).n < GATHER) {
		const uint8_t *frame;
		ssize_t n = nghttp2_session_mem_send(h2->session, &frame);

		if (n <= 0)
			break;
		http2_memory_note_frame(&h2->memory, frame);
		if (!reserve_output(h2, (size_t)n)) {
			h2->mux.conn->reason = END_NO_MEMORY;
			h2->over = true;
			break;
		}
		http_buffer_put(h2->out, span_of(frame, (size_t)n));
	}
	return h2->out != NULL;
}

static bool send_frames(struct http2 *h2)
{
	struct http_conn *c = h2->mux.conn;
	bool any = false;

	while (!c->link.blocked && gather(h2)) {
		ssize_t n = link_send_frames(&c->link, http_buffer_held(h2->out));

		if (n == -EAGAIN)
			break;
		if (n < 0) {
			c->reason = END_CLIENT_RESET;
			h2->over = true;
			break;
		}
		http_account_sent(c, (size_t)n);
		http_buffer_take(mux_pool(&h2->mux), &h2->out, (size_t)n);
		any = true;
	}
	return any;
}

/* Tests whether the session has ended, by an error or after either side's GOAWAY. Ready streams
 * must run first, because they may only need to be logged as answered. */
static bool is_over(struct http2 *h2)
{
	if (h2->over)
		return true;
	if (h2->out || !list_is_empty(&h2->mux.ready))
		return false;
	if (h2->refuses && h2->mux.n_open == 0)
		return true;
	return !nghttp2_session_want_read(h2->session) && !nghttp2_session_want_write(h2->session);
}

/* Keeps a finished connection while servers still read uploads that arrived whole and were answered. If there are any, aborts all other streams and returns true. */
static bool keep_uploads(struct http2 *h2)
{
	bool any = false;

	list_for_each (it, &h2->mux.all)
		any |= mux_stream_has_more_for_server(container_of(it, struct mux_stream, all));
	if (!any)
		return false;
	h2->over = true;
	list_for_each (it, &h2->mux.all) {
		struct mux_stream *s = container_of(it, struct mux_stream, all);

		if (s->x && !mux_stream_has_more_for_server(s))
			mux_stream_abort(s, (enum end_reason)h2->mux.conn->reason, NGHTTP2_CANCEL);
	}
	return true;
}

/* Closes at once if the client has closed its socket. After only a GOAWAY it still reads, so the connection lingers. */
static void conclude(struct http2 *h2)
{
	struct http_conn *c = h2->mux.conn;

	/* A request with malformed headers gets no log line, so the connection's line must give the cause. */
	if (h2->was_malformed && c->requests == 0 &&
		(c->reason == END_CLIENT_CLOSED || c->reason == END_CLIENT_RESET))
		c->reason = END_REQUEST_MALFORMED;
	end_session(c, (enum end_reason)c->reason);
	if (c->reason == END_CLIENT_RESET ||
		(c->reason == END_CLIENT_CLOSED && (c->link.ended || c->link.failed))) {
		http_conn_finish(c, (enum end_reason)c->reason);
		return;
	}
	c->step = (uint8_t)http_conn_linger(c);
	http_conn_drive(c);
}

/* Packs an idle session. Traffic does not move the timer, so recent frames are checked here. */
static void on_rest(struct timer *t)
{
	struct http2 *h2 = container_of(t, struct http2, rest);
	struct loop *loop = h2->mux.conn->loop;
	struct mono due = mono_add_ms(h2->last_frame, REST_MS);

	if (!list_is_empty(&h2->mux.all) || h2->out || h2->memory.packed ||
		nghttp2_session_want_write(h2->session))
		return;
	if (mono_reached(loop_now(loop), due))
		http2_memory_pack(&h2->memory);
	else
		loop_set_timer(loop, t, due);
}

static void wait_for_events(struct http2 *h2)
{
	struct http_conn *c = h2->mux.conn;

	if (h2->mux.n_exchanges == 0)
		link_expect_more(&c->link);
	if (!timer_is_set(&h2->rest) && list_is_empty(&h2->mux.all))
		loop_set_timer(c->loop, &h2->rest, mono_add_ms(loop_now(c->loop), REST_MS));
	http_conn_wait(c, c->link.blocked);
}

/* --- struct http_conn_ops: each must unpack the session before using it --- */

static void drive(struct http_conn *c)
{
	struct http2 *h2 = http2_of(c->mux);

	http2_memory_unpack(&h2->memory);
	for (unsigned n = 0; n < STEPS_PER_ITERATION; n++) {
		bool moved = read_frames(h2);

		moved |= mux_run_ready(&h2->mux);
		moved |= send_frames(h2);
		if (is_over(h2) && !keep_uploads(h2)) {
			conclude(h2);
			return;
		}
		if (!moved) {
			wait_for_events(h2);
			return;
		}
	}
	http_conn_schedule(c);
}

static void finish(struct http_conn *c, enum end_reason reason)
{
	struct http2 *h2 = http2_of(c->mux);

	if (c->is_shed_idle) { /* the client can then repeat a request that crosses the close */
		http2_memory_unpack(&h2->memory);
		send_final_goaway(h2);
		send_frames(h2);
	}
	end_session(c, reason);
	http_conn_finish(c, reason);
}

/* A second call sends the final GOAWAY without waiting for the client. */
static void drain(struct http_conn *c, enum end_reason reason)
{
	struct http2 *h2 = http2_of(c->mux);

	http2_memory_unpack(&h2->memory);
	if (h2->drains) {
		c->reason = (uint8_t)reason;
		send_final_goaway(h2);
	} else {
		start_shutdown(h2, reason);
	}
	if (h2->mux.n_exchanges == 0)
		http_conn_set_deadline(c, http2_idle_ms(h2));
	http_conn_drive(c);
}

/* Extends the idle timeout if the client has recently sent a frame or read response data. This is
 * checked when the timer fires, so that traffic does not have to move the timer. */
static bool is_in_use(struct http_conn *c)
{
	uint64_t idle_ms = http_conn_listener(c)->timeouts.idle_ms;
	uint64_t silent_ms = mono_diff_us(http2_of(c->mux)->last_frame, loop_now(c->loop)) / 1000;

	if (silent_ms < idle_ms)
		http_conn_set_deadline(c, idle_ms - silent_ms);
	else if (http_conn_is_reading(c, idle_ms))
		http_conn_set_deadline(c, idle_ms);
	else
		return false;
	return true;
}

/* Applies timeouts.silence instead while the end of a response waits for the client to read. */
static bool awaits_reader(struct http_conn *c)
{
	uint64_t ms = http_conn_reader_timeout_ms(c);

	if ((!http2_of(c->mux)->out && link_unacked(&c->link) == 0) ||
		(ms > 0 && !http_conn_is_reading(c, ms)))
		return false;
	http_conn_set_deadline(c, http_conn_listener(c)->timeouts.idle_ms);
	return true;
}

/* Handles the timeout of a connection without running requests. Sends GOAWAY first, and waits only
 * briefly for its acknowledgement. */
static void timed_out(struct http_conn *c)
{
	const struct http2 *h2 = http2_of(c->mux);
	enum end_reason reason = c->requests > 0 ? END_IDLE_TIMEOUT : END_REQUEST_TIMEOUT;

	if (awaits_goaway_ack(h2) &&
		c->reason != reason) { /* a shutdown continues without the acknowledgement */
		drain(c, (enum end_reason)c->reason);
		return;
	}
	if (!awaits_goaway_ack(h2) && c->requests > 0 && (is_in_use(c) || awaits_reader(c)))
		return;
	if (h2->drains)
		http_conn_finish(c, reason);
	else
		drain(c, reason);
}

/* Tests whether nghttp2 may hold a part of a header. */
static bool is_in_head(const struct mux_guard *g)
{
	return (g->header[3] == NGHTTP2_HEADERS || g->header[3] == NGHTTP2_CONTINUATION) &&
	       (g->payload_left > 0 || g->header_len > 0 ||
		       !(g->header[4] & NGHTTP2_FLAG_END_HEADERS));
}

static struct holding weigh(const struct http_conn *c)
{
	const struct http2 *h2 = http2_of(c->mux);
	size_t bytes = HOLDING_TLS_BYTES + (h2->out ? h2->out->size : 0);

	if (is_in_head(&h2->mux.guard))
		bytes += HTTP_HEAD_MAX;
	if (!h2->memory.packed)
		bytes += SESSION_BYTES +
			 nghttp2_session_get_outbound_queue_size(h2->session) * QUEUED_FRAME_BYTES;
	return mux_weigh(c->mux, bytes);
}

static const struct http_conn_ops conn_ops = {
	.drive = drive,
	.finish = finish,
	.timed_out = timed_out,
	.drain = drain,
	.filter = mux_filter,
	.exchange = mux_exchange,
	.socket = http_conn_socket,
	.weigh = weigh,
};

enum http_step http2_begin(struct http_conn *c)
{
	const nghttp2_settings_entry settings[] = {
		{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, MUX_STREAMS_MAX},
		{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, HTTP2_STREAM_WINDOW},
		{NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, (uint32_t)http_conn_listener(c)->max_head},
		{NGHTTP2_SETTINGS_ENABLE_CONNECT_PROTOCOL, http_conn_offers_websockets(c)},
	};
	enum { N_SETTINGS = sizeof(settings) / sizeof(settings[0]) };
	struct http2 *h2 = calloc(1, sizeof(*h2));

	if (!h2)
		return http_conn_finish(c, END_NO_MEMORY);
	mux_init(&h2->mux, c, &http2_stream_ops);
	timer_init(&h2->rest, on_rest);
	h2->growth.opened = loop_now(c->loop);
	h2->http1_ops = c->ops;
	c->ops = &conn_ops;
	c->step = HTTP_STEP_HTTP2;
	c->is_http2 = true;
	if (open_session(h2) != 0 ||
		nghttp2_submit_settings(h2->session, NGHTTP2_FLAG_NONE, settings, N_SETTINGS) !=
			0 ||
		nghttp2_session_set_local_window_size(
			h2->session, NGHTTP2_FLAG_NONE, 0, HTTP2_WINDOW) != 0)
		return http_conn_finish(c, END_NO_MEMORY);
	/* An empty ORIGIN frame (RFC 8336) keeps Firefox from sending other hosts here. Each refusal
	 * would make it give up this connection. */
	if (c->link.tls && !http_conn_offers_websockets(c))
		nghttp2_submit_origin(h2->session, NGHTTP2_FLAG_NONE, NULL, 0);
	if (c->in) { /* with prior knowledge, the preface has been read */
		process_input(h2, http_buffer_held(c->in));
		http_buffer_drop(http_conn_pool(c), &c->in);
	}
	drive(c);
	return HTTP_STEP_WAIT;
}
