#include "data/http2/early.h"

#include "data/http2/internal.h"
#include "data/proxy/protocol.h"
#include "http/bytes.h"

#include <arpa/inet.h>
#include <sys/param.h>

/* Without a Content-Length, smaller pieces are taken for a stream of messages, not an upload. */
enum { BULK_BYTES = 1024 };

static struct http2_early *early_of(struct mux_stream *s)
{
	return &http2_stream_of(s)->early;
}

static uint32_t get_u32(const uint8_t *bytes)
{
	uint32_t value;

	memcpy(&value, bytes, sizeof(value));
	return ntohl(value);
}

static struct mux_stream *find_stream(nghttp2_session *session, const uint8_t *id)
{
	return nghttp2_session_get_stream_user_data(session, (int32_t)(get_u32(id) & INT32_MAX));
}

/* --- ending the upload --- */

/* Sends a PING that carries the stream's ID. */
static void send_ping(struct mux_stream *s)
{
	const uint32_t data[2] = {htonl((uint32_t)s->id), 0};

	nghttp2_submit_ping(http2_session_of(s), NGHTTP2_FLAG_NONE, (const uint8_t *)data);
}

static void stop_now(struct mux_stream *s)
{
	loop_stop_timer(s->mux->conn->loop, &early_of(s)->timer);
	if (!s->ended && !s->closed)
		s->mux->ops->reset(s, NGHTTP2_NO_ERROR);
}

static void set_timer(struct mux_stream *s)
{
	struct loop *loop = s->mux->conn->loop;

	loop_set_timer(loop, &early_of(s)->timer, mono_add_ms(loop_now(loop), HTTP_LINGER_MS));
}

static void enter(struct mux_stream *s, enum http2_early_state state)
{
	early_of(s)->state = state;
	early_of(s)->renews_until =
		mono_add_ms(loop_now(s->mux->conn->loop), HTTP_LINGER_MAX_MS - HTTP_LINGER_MS);
	set_timer(s);
}

/* The session needs no unpacking, because it is only packed while it has no streams. */
static void on_timer(struct timer *t)
{
	struct mux_stream *s = &container_of(t, struct http2_stream, early.timer)->base;
	struct http2_early *e = early_of(s);

	if (s->ended || s->closed)
		return;
	if (e->state == HTTP2_EARLY_HOLDING) {
		e->state = HTTP2_EARLY_RELEASED;
		s->mux->ops->resume(s);
	} else if (s->x && (s->held > 0 || s->x->protocol->lacks_window(s->x))) {
		set_timer(s); /* a server causes the pause */
	} else {
		s->abandoned = true;
		mux_stream_ready(s);
		stop_now(s);
	}
	http_conn_schedule(s->mux->conn);
}

/* Streams that linger must leave room for new ones. */
static bool may_linger(struct mux_stream *s)
{
	return !early_of(s)->is_exempt && !s->abandoned && s->mux->n_open <= MUX_STREAMS_MAX / 2;
}

/* After a 2xx, curl 7.88 fails unless it can finish its upload. curl 8.14 fails if its own last frame
 * closes the stream. Java's client has to finish its upload too. Other clients wait only while a server
 * takes an upload of known length, which Firefox would otherwise truncate without an error. */
static bool must_finish_upload(struct mux_stream *s)
{
	const struct http2_early *e = early_of(s);

	return e->needs_hold || (e->has_length && s->x && s->x->phase == HTTP_PHASE_EXCHANGE);
}

bool http2_early_hold_end(struct mux_stream *s)
{
	struct http2_early *e = early_of(s);

	if (s->ended)
		return false;
	if (!must_finish_upload(s)) {
		if (e->state == HTTP2_EARLY_HOLDING) {
			e->state = HTTP2_EARLY_RELEASED;
			loop_stop_timer(s->mux->conn->loop, &e->timer);
		}
		return false;
	}
	if (e->state == HTTP2_EARLY_NONE && !e->is_declined && may_linger(s))
		enter(s, HTTP2_EARLY_HOLDING);
	return e->state == HTTP2_EARLY_HOLDING;
}

/* Discarded bytes use no memory, and a small window would slow a distant client. */
static void widen_window(struct mux_stream *s)
{
	nghttp2_session *session = http2_session_of(s);
	int32_t id = (int32_t)s->id;

	if (nghttp2_session_get_stream_effective_local_window_size(session, id) < HTTP2_WINDOW)
		nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, id, HTTP2_WINDOW);
}

void http2_early_stop_upload(struct mux_stream *s)
{
	if (s->ended || s->closed)
		return;
	if (!http2_stream_of(s)->sent) {
		if (!s->x && http2_early_hold_end(s))
			widen_window(s);
	} else if (s->x) {
		/* After a redirect, curl 8.14 stops sending and waits for the stream to close. */
		if (early_of(s)->is_declined)
			enter(s, HTTP2_EARLY_WATCHING);
	} else if (may_linger(s)) {
		/* curl 7.88 drops a response that it reads together with a reset. */
		enter(s, HTTP2_EARLY_STOPPING);
		send_ping(s);
	} else {
		stop_now(s);
	}
}

bool http2_early_take_ack(nghttp2_session *session, const nghttp2_ping *ping)
{
	struct mux_stream *s = find_stream(session, ping->opaque_data);

	if (s && early_of(s)->state == HTTP2_EARLY_STOPPING)
		stop_now(s);
	return get_u32(ping->opaque_data) != 0;
}

/* --- the request --- */

void http2_early_init(struct mux_stream *s)
{
	timer_init(&early_of(s)->timer, on_timer);
}

void http2_early_release(struct mux_stream *s)
{
	loop_stop_timer(s->mux->conn->loop, &early_of(s)->timer);
}

static bool has_prefix(struct span type, const char *prefix)
{
	return http_is(span_of(type.p, MIN(type.n, strlen(prefix))), prefix);
}

static bool is_rpc_type(struct span type)
{
	return proxy_is_grpc_type(type) || has_prefix(type, "application/grpc-web") ||
	       has_prefix(type, "application/connect+");
}

/* The exchange cannot supply these headers, because it does not parse a head that it refuses. */
void http2_early_note_header(struct mux_stream *s, struct span name, struct span value)
{
	struct http2_early *e = early_of(s);

	if (span_eq(name, span_str("content-length")))
		e->has_length = http_number(value, &e->missing);
	else if (span_eq(name, span_str("content-type")))
		e->is_exempt |= is_rpc_type(value);
	else if (span_eq(name, span_str("sec-fetch-mode")))
		e->is_browser = true;
	else if (span_eq(name, span_str("user-agent")))
		e->needs_hold =
			has_prefix(value, "curl/") || has_prefix(value, "java-http-client/");
}

void http2_early_note_data(struct mux_stream *s, size_t n)
{
	struct http2_early *e = early_of(s);

	e->missing -= MIN(e->missing, n);
	if (e->state == HTTP2_EARLY_WATCHING)
		set_timer(s);
	if (e->state != HTTP2_EARLY_HOLDING)
		return;
	s->active = loop_now(s->mux->conn->loop);
	if (!s->x)
		mux_guard_progress(&s->mux->guard, n);
	if (s->x && e->has_length) /* a server takes the upload, however long that lasts */
		enter(s, HTTP2_EARLY_HOLDING);
	else if ((e->has_length || n >= BULK_BYTES) && !mono_reached(s->active, e->renews_until))
		set_timer(s);
}

/* If its own last frame closes the stream, curl 7.88 only notices when another frame arrives. */
void http2_early_note_end(struct mux_stream *s)
{
	if (early_of(s)->state == HTTP2_EARLY_HOLDING)
		s->mux->ops->resume(s);
	else if (http2_stream_of(s)->sent && !early_of(s)->is_exempt)
		send_ping(s);
}

void http2_early_filter_frame(nghttp2_session *session, uint8_t header[HTTP2_FRAME_HEADER])
{
	struct mux_stream *s = header[3] == NGHTTP2_DATA ? find_stream(session, header + 5) : NULL;
	uint32_t length = get_u32(header) >> 8;

	if (!s || !early_of(s)->is_declined)
		return;
	if (s->abandoned) {
		s->mux->ops->reset(s, NGHTTP2_STREAM_CLOSED);
	} else if ((header[4] & NGHTTP2_FLAG_END_STREAM) && length < early_of(s)->missing) {
		header[4] &= (uint8_t)~NGHTTP2_FLAG_END_STREAM;
		s->abandoned = true;
		mux_stream_ready(s);
		http2_early_stop_upload(s);
	}
}

/* --- the response --- */

/* Tests whether the client may need a WINDOW_UPDATE to finish its upload. */
static bool needs_window(struct mux_stream *s)
{
	nghttp2_session *session = http2_session_of(s);
	int32_t stream = nghttp2_session_get_stream_local_window_size(session, (int32_t)s->id);
	int32_t connection = nghttp2_session_get_local_window_size(session);

	return !early_of(s)->has_length || (int64_t)early_of(s)->missing > MIN(stream, connection);
}

/* Recognizes libcurl and Java's HttpClient in programs that set their own User-Agent, such as git. */
static bool has_curl_or_java_settings(nghttp2_session *session)
{
	enum { CURL_STREAMS = 100, JAVA_TABLE_BYTES = 16384 };
	uint32_t push = nghttp2_session_get_remote_settings(session, NGHTTP2_SETTINGS_ENABLE_PUSH);
	uint32_t streams = nghttp2_session_get_remote_settings(
		session, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS);
	uint32_t table =
		nghttp2_session_get_remote_settings(session, NGHTTP2_SETTINGS_HEADER_TABLE_SIZE);

	return (streams == CURL_STREAMS && !push) || table == JAVA_TABLE_BYTES;
}

/* curl 7.88 stops reading frames, including WINDOW_UPDATE, once it has Content-Length bytes of a body.
 * Firefox stops its upload then. */
size_t http2_early_note_response(struct mux_stream *s, const nghttp2_nv *fields, size_t n)
{
	struct http2_early *e = early_of(s);

	e->is_exempt |= s->x->asks_tunnel;
	if (s->ended || e->is_exempt)
		return n;
	e->is_declined = fields[0].value[0] >= '3';
	e->needs_hold |= !e->is_browser && has_curl_or_java_settings(http2_session_of(s));
	if (e->is_declined || !must_finish_upload(s) || s->whole || !needs_window(s))
		return n;
	for (size_t i = 1; i < n; i++)
		if (http_is(span_of(fields[i].name, fields[i].namelen), "content-length"))
			return i;
	return n;
}
