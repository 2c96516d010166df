#include "data/http/account.h"
#include "data/http/chain.h"
#include "data/http/folder.h"
#include "data/http/hop.h"
#include "data/http/reload.h"
#include "data/http/sample.h"
#include "data/proxy/connection_auth.h"
#include "data/proxy/head_writer.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/members/hop.h"
#include "data/proxy/outcome.h"
#include "data/proxy/pool.h"
#include "data/proxy/relay_internal.h"
#include "data/proxy/slash_redirect.h"
#include "data/proxy/unread/misread.h"
#include "http/bytes.h"
#include "net/transport.h"
#include "proxyproto/hop_header.h"

#include <errno.h>
#include <sys/param.h>

enum {
	REPLY_CHUNK = 32768, /* bytes per body read: two full TLS records */
	/* A read beyond this size marks a chunked or compressed response as long, as REPLY_CHUNK does in
	 * is_bulk(). It is lower because such reads leave room for framing, and so never reach REPLY_CHUNK for a slow
	 * client. It is above the size of a first read, which may hold a whole response. */
	LARGE_READ = 24576,
	PASSED_WHOLE = 4096, /* fewer bytes are copied to a smaller buffer */
};

/* --- from the server into x->out, once that is empty --- */

/* Returns how much of a long body to read at a time. A client that stalls holds that much. */
static size_t reply_chunk(const struct http_exchange *x)
{
	return x->proxy->keeps_up ? HTTP_RELAY_BULK : REPLY_CHUNK;
}

/* Tests whether much of the body is likely to be waiting. A slow stream never fills a read. */
static bool expects_bulk(const struct http_exchange *x)
{
	return x->proxy->fills_reads && x->status != 0 &&
	       (x->response_body.kind != HTTP_BODY_LENGTH ||
		       x->response_body.left > HTTP_RELAY_CHUNK);
}

/* Makes room in the upstream's input buffer. Returns how many bytes to read, or 0 if out of memory. */
static size_t reserve_input(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;
	size_t held = http_buffer_held(u->in).n, want;

	if (!expects_bulk(x) || held > HTTP_RELAY_CHUNK)
		return http_buffer_reserve(http_relay_pool(x), &u->in, u->in ? 1 : HTTP_RELAY_CHUNK)
			       ? http_buffer_room(u->in)
			       : 0;
	/* Our framing must not spill into one more TLS record. */
	want = reply_chunk(x) - HTTP_FLOW_OVERHEAD - held;
	return http_relay_reserve(x, &u->in, want, HTTP_RELAY_INPUT_OFFSET) ? want : 0;
}

/* Reads into the upstream's input buffer. Returns a byte count, 0 at the end, or a negative errno.
 * One read takes a medium response whole, and also shows that nothing follows it. */
static ssize_t read_server(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;
	size_t room;
	ssize_t n;

	if (u->is_stream)
		return http2_upstream_read(u);
	if (!u->link.readable)
		return -EAGAIN;
	room = reserve_input(x);
	if (room == 0)
		return -ENOMEM;
	n = link_recv(&u->link, u->in->bytes + u->in->end, room);
	x->moved |= n > 0; /* even if nothing can be forwarded yet */
	if (n > 0) {
		u->in->end += (uint32_t)n;
		x->proxy->fills_reads = n >= HTTP_RELAY_CHUNK || (size_t)n == room;
		if (n > LARGE_READ)
			link_limit_unread(&u->link);
	} else if (http_buffer_held(u->in).n == 0) {
		http_buffer_drop(http_relay_pool(x), &u->in);
	}
	return n;
}

/* Moves input that needs no conversion. If it is more than a little, its buffer becomes the output. */
static enum http_relay_state pass_reply(struct http_exchange *x, struct span in)
{
	struct http_upstream *u = x->proxy->upstream;

	if (!x->out && in.n >= PASSED_WHOLE) {
		x->out = u->in;
		u->in = NULL;
	} else if (http_buffer_reserve(http_relay_pool(x), &x->out, in.n)) {
		http_buffer_put(x->out, in);
		http_buffer_drop(http_relay_pool(x), &u->in);
	} else {
		return HTTP_RELAY_NO_MEMORY;
	}
	http_flow_passed(&x->response_body, in.n);
	http_relay_note_progress(x);
	return HTTP_RELAY_WAIT;
}

static enum http_relay_state move_reply(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;
	struct span in = http_buffer_held(u->in);
	size_t held = in.n, n;

	if (x->response_body.done || held == 0)
		return HTTP_RELAY_WAIT;
	if (http_flow_direct(&x->response_body, held) == held && !u->is_stream)
		return pass_reply(x, in);
	if (!http_relay_reserve(
		    x, &x->out, http_flow_room(&x->response_body, held), HTTP_RELAY_OUTPUT_OFFSET))
		return HTTP_RELAY_NO_MEMORY;
	n = http_flow_move(
		&x->response_body, &in, x->out->bytes + x->out->end, http_buffer_room(x->out));
	x->out->end += (uint32_t)n;
	if (!http_trailers_cut(
		    http_relay_pool(x), &x->response_trailers, x->out, x->response_body.trailers))
		return HTTP_RELAY_SERVER_GONE;
	if (http_buffer_held(x->out).n == 0)
		http_buffer_drop(http_relay_pool(x), &x->out);
	http_buffer_take(http_relay_pool(x), &u->in, held - in.n);
	if (x->response_body.kind == HTTP_BODY_CHUNKED)
		http_relay_note_converted(x, held - in.n);
	if (held > in.n)
		http_relay_note_progress(x);
	x->has_broken_body = x->response_body.error != NULL;
	return x->has_broken_body ? HTTP_RELAY_SERVER_GONE : HTTP_RELAY_WAIT;
}

/* Adjusts the body framing for an HTTP/2 server. A stream that has already ended has no body. Otherwise
 * the body ends with the stream, because trailers may follow even if the length is known. */
static void end_with_stream(struct http_exchange *x, struct http_reply *r)
{
	if (http2_upstream_body_done(x->proxy->upstream)) {
		r->has_length |= x->protocol->is_http1 && x->request.method != HTTP_HEAD &&
				 r->body.kind == HTTP_BODY_CLOSE;
		r->body.kind = HTTP_BODY_NONE;
	} else if (r->body.kind == HTTP_BODY_LENGTH) {
		r->body.kind = HTTP_BODY_CLOSE;
	}
}

/* Tests whether a response needs chunks so that its trailers reach the member that forwarded the
 * request, whose client may speak HTTP/2. */
static bool keeps_trailers(const struct http_exchange *x, const struct http_reply *r)
{
	return x->conn->hop && x->request.wants_trailers && r->body.kind != HTTP_BODY_NONE &&
	       (x->response_trailers.lines || !http2_upstream_body_done(x->proxy->upstream));
}

/* Selects the framing of the response body for this client. */
static void begin_reply_body(struct http_exchange *x, struct span bytes, struct http_reply *r)
{
	bool open_ended = r->body.kind == HTTP_BODY_CHUNKED || r->body.kind == HTTP_BODY_CLOSE;

	if (x->proxy->upstream->is_stream && keeps_trailers(x, r)) {
		r->body.kind = HTTP_BODY_CLOSE;
		r->has_length = false;
		open_ended = true;
	} else if (x->proxy->upstream->is_stream) {
		end_with_stream(x, r);
	}
	open_ended = open_ended && r->body.kind != HTTP_BODY_NONE;
	http_flow_begin(&x->response_body, r->body,
		open_ended && x->request.minor == 1 && x->protocol->is_http1);
	x->response_body.apart = !x->protocol->is_http1;
	x->response_body.padded = true; /* some embedded web servers pad chunk sizes */
	if (open_ended && x->request.minor == 0)
		x->closes = true;
	/* The client may skip the rest of its body, so the start of its next request is unknown. */
	if (!x->request_body.done &&
		(r->status >= 300 || x->request.expects_continue || !r->keeps_alive))
		x->closes = true;
	x->proxy->response_keeps_alive = r->keeps_alive;
	if (!x->proxy->upstream->is_stream)
		http_pool_read_keep_alive(x->proxy->upstream, &x->head, bytes);
}

static bool client_wants_interim(const struct http_exchange *x, const struct http_reply *r)
{
	if (x->request.minor == 0)
		return false;
	return r->status != 100 || x->request.expects_continue;
}

static bool has_websocket_accept(const struct http_exchange *x, struct span bytes)
{
	bool right = false;

	for (unsigned i = 0; i < x->head.n_fields; i++) {
		const struct http_field *f = &x->head.fields[i];

		if (!http_is(http_part(bytes, f->name), "sec-websocket-accept"))
			continue;
		if (right || !span_eq(http_part(bytes, f->value), span_str(x->websocket_accept)))
			return false;
		right = true;
	}
	return right;
}

/* Validates the response to a WebSocket handshake that the proxy made for an HTTP/2 or HTTP/3 client. A
 * 2xx is invalid, because the client would take it for an open tunnel (RFC 8441 5). */
static bool is_valid_tunnel_response(
	const struct http_exchange *x, struct span bytes, const struct http_reply *r)
{
	if (r->status == 101)
		return http_is(r->upgrade, "websocket") && has_websocket_accept(x, bytes);
	return r->status < 200 || r->status >= 300;
}

static void begin_tunnel(struct http_exchange *x)
{
	x->phase = HTTP_PHASE_TUNNEL;
	x->closes = true;
	if (x->asks_tunnel)
		x->status = 200; /* the status that the client sees */
}

/* Records the static reason for `show failures`. The client does not get it. */
static enum http_relay_state reject_head(struct http_exchange *x, const char *why)
{
	x->head.error = why;
	return HTTP_RELAY_SERVER_BAD;
}

/* Runs the response hooks and writes the head for the client. Returns HTTP_RELAY_WAIT on success. */
static enum http_relay_state forward_head(
	struct http_exchange *x, struct span bytes, const struct http_reply *reply)
{
	struct http_response response = {.status = reply->status, .upstream = reply, .head = bytes};
	enum http_relay_state state = HTTP_RELAY_WAIT;

	response.edits.pool = http_relay_pool(x);
	if (reply->status / 100 == 3)
		slash_redirect_repair(x, &response);
	if (x->folder.is_admitted && !x->proxy->is_hop) /* a member edits its own response */
		http_folder_edit_response(x, &response);
	if (x->chain && !http_chain_filter_response(x, &response))
		state = HTTP_RELAY_REPLACED;
	else if (!head_writer_response_fits(x, &response))
		state = reject_head(x, "the head is too large for the client's protocol");
	else if (!head_writer_put_response(x, &response))
		state = HTTP_RELAY_NO_MEMORY;
	http_edits_release(&response.edits);
	return state;
}

/* Tests whether a response may be discarded for a retry. While health checks mark all servers down,
 * the client gets the first response. */
static bool can_retry(const struct http_exchange *x, const struct config_backend *b)
{
	return x->assigned.retries < b->retries && x->proxy->replayable &&
	       http_hop_may_resend(x, x->deliveries + 1u, b->retries) &&
	       x->proxy->interim_bytes == 0 && http_method_is_idempotent(x->request.method) &&
	       !loop_snapshot(x->conn->loop)->backends[x->assigned.backend].failing_open;
}

/* Discards the response, so that the request is sent on a new connection. */
static enum http_relay_state send_again(struct http_exchange *x)
{
	http_head_begin(&x->head, HTTP_RESPONSE);
	return http_relay_failed(x, HTTP_ERROR_MISREAD, HTTP_RELAY_NO_RESPONSE);
}

/* Tests whether retry_on discards the response, and reports the result to the retry budget. */
static bool is_retried(const struct http_exchange *x, unsigned status)
{
	const struct config_backend *b =
		assignment_has_backend(&x->assigned) ? proxy_backend(x) : NULL;

	if (!b)
		return false;
	for (size_t i = 0; i < b->n_retry_on; i++)
		if (status >= b->retry_on[i].from && status <= b->retry_on[i].to)
			return dispatch_budget_retry(
				&x->proxy->dispatch, DISPATCH_BAD_STATUS, can_retry(x, b));
	dispatch_succeed(&x->proxy->dispatch, x->assigned.backend);
	return false;
}

static void sample(struct http_exchange *x, uint8_t *slot, struct span response)
{
	if (!x->proxy->is_hop) /* the member that serves the request samples it */
		http_sample(x, slot, head_writer_sent(x), response);
}

static enum http_relay_state read_filtered(struct http_exchange *x);

/* Adds the body that came with the head. A short response then takes one send, and frees its encoder
 * for the next. */
static enum http_relay_state move_first_bytes(struct http_exchange *x)
{
	size_t held = http_buffer_held(x->proxy->upstream->in).n;
	enum http_relay_state state;

	/* HTTP/2 and HTTP/3 take the head by itself, so a long body need not be copied behind it. */
	if (held == 0 || (held >= PASSED_WHOLE && !x->protocol->is_http1 && !x->body_filter))
		return HTTP_RELAY_WAIT;
	state = x->body_filter ? read_filtered(x) : move_reply(x);
	/* Clients repeat even a POST if a reused connection closes without any response. */
	if (state == HTTP_RELAY_SERVER_GONE && x->protocol->is_http1)
		x->protocol->send(x);
	return state;
}

/* Keeps a response from the client that may quote the last request's body. */
static enum http_relay_state handle_misread(struct http_exchange *x, enum misread verdict)
{
	ssize_t n;

	if (verdict == MISREAD_REPEAT)
		return send_again(x);
	if (verdict == MISREAD_WITHHOLD)
		return reject_head(x, "it quotes the unread body of an earlier request");
	http_head_begin(&x->head, HTTP_RESPONSE); /* the next step parses the head again */
	n = read_server(x);
	if (n == -EAGAIN || n == -ENOMEM)
		return n == -EAGAIN ? HTTP_RELAY_WAIT : HTTP_RELAY_NO_MEMORY;
	if (n <= 0) /* the page is as complete as it will be, and has no quote */
		x->proxy->upstream->last_body.n_tail = 0;
	x->moved = true;
	return HTTP_RELAY_WAIT;
}

/* Handles the complete response head in x->head. */
static enum http_relay_state take_head(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;
	struct span bytes = http_buffer_held(u->in);
	const struct http_asked asked = {
		.head = x->request.method == HTTP_HEAD, .upgrade = x->proxy->asked_upgrade};
	enum http_relay_state state;
	struct http_reply reply;
	enum misread verdict;
	const char *why;
	uint8_t *slot;
	bool interim;

	if (!http_reply_validate(&x->head, bytes, asked, &reply, &why))
		return reject_head(x, why);
	verdict = reply.status >= 400 ? misread_judge(x, &reply) : MISREAD_NO;
	if (verdict != MISREAD_NO)
		return handle_misread(x, verdict);
	if (x->asks_tunnel && !is_valid_tunnel_response(x, bytes, &reply))
		return reject_head(x, reply.status == 101 ? "wrong Upgrade or Sec-WebSocket-Accept"
							  : "2xx in place of 101 for a WebSocket");
	interim = http_reply_is_interim(&reply);
	if (!interim)
		outcome_response(x, reply.status);
	if (is_retried(x, reply.status)) {
		http_head_begin(&x->head, HTTP_RESPONSE);
		return HTTP_RELAY_RETRY;
	}
	if (interim && (x->proxy->interim_bytes += x->head.len) > HTTP_HEAD_MAX)
		return reject_head(x, "too many interim responses");
	x->is_maintenance =
		reply.status == 503 && http_head_has_named(&x->head, bytes, "retry-after");
	connection_auth_response(x, bytes, &reply);
	if (!interim)
		begin_reply_body(x, bytes, &reply);
	state = !interim || client_wants_interim(x, &reply) ? forward_head(x, bytes, &reply)
							    : HTTP_RELAY_WAIT;
	slot = interim ? NULL : http_sample_slot(x, reply.status);
	if (slot) /* an error page may have replaced the server's response */
		sample(x, slot, state == HTTP_RELAY_WAIT ? http_buffer_held(x->out) : bytes);
	if (state != HTTP_RELAY_WAIT)
		return state;
	if (reply.status == 100) /* from now on, the timeout applies to the client */
		x->request.expects_continue = false;
	http_buffer_take(http_relay_pool(x), &u->in, x->head.len);
	http_head_begin(&x->head, HTTP_RESPONSE);
	http_relay_note_progress(x);
	if (interim)
		return HTTP_RELAY_WAIT;
	x->status = reply.status;
	x->proxy->holds_body = false;
	http_account_first_byte(x);
	http_reload_note_response(x);
	if (x->hop)
		hop_note_response(x);
	if (x->received)
		http_buffer_drop(http_relay_pool(x), &x->received);
	if (reply.status == 101) {
		begin_tunnel(x);
		return HTTP_RELAY_WAIT;
	}
	return move_first_bytes(x);
}

static enum http_relay_state no_more_head(struct http_exchange *x, ssize_t n)
{
	if (n == -EAGAIN)
		return HTTP_RELAY_WAIT;
	if (n == -ENOMEM)
		return HTTP_RELAY_NO_MEMORY;
	if (x->proxy->upstream->in || n == -EPROTO)
		return reject_head(x, n == -EPROTO ? "protocol error" : "the head is incomplete");
	return http_relay_failed(x, n == 0 ? ECONNRESET : (int)-n, HTTP_RELAY_NO_RESPONSE);
}

/* Tests for an enum hop_signal. These are control bytes, with which no response head begins. */
static bool begins_with_signal(const struct http_exchange *x)
{
	struct span in = http_buffer_held(x->proxy->upstream->in);

	return x->proxy->is_hop && in.n > 0 && in.p[0] < ' ';
}

/* Consumes the complete signals that a member sends before a head. Returns false if it has not served
 * the request. */
static bool take_signals(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;

	while (begins_with_signal(x)) {
		struct span in = http_buffer_held(u->in);
		uint8_t signal = in.p[0];

		if (signal == HOP_COUNTED) {
			if (in.n < HOP_COUNTED_BYTES)
				break;
			hop_note_counted(x, span_of(in.p + 1, HOP_COUNTED_BYTES - 1));
			http_buffer_take(http_relay_pool(x), &u->in, HOP_COUNTED_BYTES);
			continue;
		}
		http_buffer_take(http_relay_pool(x), &u->in, 1);
		http_relay_note_progress(x);
		if (signal == HOP_DELIVERED) {
			x->deliveries++;
			continue;
		}
		x->proxy->holds_body = false;
		if (signal != HOP_SEND_BODY) {
			x->proxy->signal = signal;
			u->reusable_until = MONO_NEVER;
			return false;
		}
	}
	return true;
}

static enum http_relay_state read_head(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;

	for (;;) {
		if (x->proxy->is_hop && !take_signals(x))
			return http_relay_failed(x, ECONNRESET, HTTP_RELAY_NO_RESPONSE);
		if (u->in && !begins_with_signal(x)) {
			switch (http_head_parse(&x->head, http_buffer_held(u->in))) {
			case HTTP_HEAD_DONE:
				return take_head(x);
			case HTTP_HEAD_BAD:
				return misread_explains_bad_head(x) ? send_again(x)
								    : HTTP_RELAY_SERVER_BAD;
			case HTTP_HEAD_MORE:
				if (u->is_stream) /* another read would return the same bytes */
					return reject_head(x, "the head is incomplete");
				break;
			}
		}
		ssize_t n = read_server(x);

		if (n <= 0)
			return no_more_head(x, n);
	}
}

/* Ends the body when the server closes. Fails if the body is incomplete. */
static enum http_relay_state reply_ended(struct http_exchange *x)
{
	struct span trailers = http_trailers_text(&x->response_trailers);
	uint8_t unused[HTTP_FLOW_OVERHEAD];

	if (x->body_filter) { /* the filter writes the end of the body */
		http_flow_close(&x->response_body, span_of(NULL, 0), unused);
	} else {
		if (!http_buffer_reserve(
			    http_relay_pool(x), &x->out, trailers.n + HTTP_FLOW_OVERHEAD))
			return HTTP_RELAY_NO_MEMORY;
		x->out->end += (uint32_t)http_flow_close(
			&x->response_body, trailers, x->out->bytes + x->out->end);
		if (http_buffer_held(x->out).n == 0)
			http_buffer_drop(http_relay_pool(x), &x->out);
	}
	if (!x->response_body.done)
		return HTTP_RELAY_SERVER_GONE;
	http_relay_note_progress(x);
	return HTTP_RELAY_WAIT;
}

/* Handles a read of the body that returned 0 or a negative errno. */
static enum http_relay_state no_more_body(struct http_exchange *x, ssize_t n)
{
	if (n == -EAGAIN)
		return HTTP_RELAY_WAIT;
	if (n == -ENOMEM)
		return HTTP_RELAY_NO_MEMORY;
	return n == 0 ? reply_ended(x) : HTTP_RELAY_SERVER_GONE;
}

static enum http_relay_state read_reply_direct(struct http_exchange *x, uint64_t direct)
{
	struct link *link = &x->proxy->upstream->link;
	size_t chunk = reply_chunk(x);
	ssize_t n;

	if (!link->readable)
		return HTTP_RELAY_WAIT;
	if (!http_relay_reserve(x, &x->out, direct < HTTP_RELAY_CHUNK ? HTTP_RELAY_CHUNK : chunk,
		    HTTP_RELAY_OUTPUT_OFFSET))
		return HTTP_RELAY_NO_MEMORY;
	/* Asking for one byte more than the rest shows that nothing follows, which saves the pool a check. */
	n = link_recv(link, x->out->bytes + x->out->end, (size_t)MIN(direct + 1, chunk));
	if (n > 0 && (uint64_t)n > direct) {
		x->proxy->response_keeps_alive = false;
		n--;
	}
	if (n > 0) {
		x->out->end += (uint32_t)n;
		http_flow_passed(&x->response_body, (uint64_t)n);
		http_relay_note_progress(x);
		return HTTP_RELAY_WAIT;
	}
	http_buffer_drop(http_relay_pool(x), &x->out);
	return no_more_body(x, n);
}

/* --- through a body filter --- */

/* Reads more input for the body filter. Flushes the filter when the server pauses, so that the client
 * gets the data so far. */
static enum http_relay_state feed_filter(struct http_exchange *x)
{
	ssize_t n = read_server(x);

	if (n > 0 || (n == -EAGAIN && x->body_filter->flush(x->body_filter))) {
		x->moved = true;
		return HTTP_RELAY_WAIT;
	}
	return no_more_body(x, n);
}

static enum http_relay_state read_filtered(struct http_exchange *x)
{
	struct http_buffer **in = &x->proxy->upstream->in;
	size_t held = http_buffer_held(*in).n;
	enum http_filter_result result = x->body_filter->run(x->body_filter, in);

	if (x->moved) /* a filter that only compares its input with a copy does not set this */
		http_relay_note_converted(x, held - http_buffer_held(*in).n);
	switch (result) {
	case HTTP_FILTER_OUT:
	case HTTP_FILTER_DONE:
		http_relay_note_progress(x);
		return HTTP_RELAY_WAIT;
	case HTTP_FILTER_MORE:
		return x->moved ? HTTP_RELAY_WAIT : feed_filter(x);
	case HTTP_FILTER_BAD:
		return HTTP_RELAY_SERVER_GONE;
	case HTTP_FILTER_NO_MEMORY:
		break;
	}
	return HTTP_RELAY_NO_MEMORY;
}

static enum http_relay_state read_reply(struct http_exchange *x)
{
	uint64_t direct = http_flow_direct(&x->response_body, UINT32_MAX);
	enum http_relay_state state = move_reply(x);
	ssize_t n;

	if (state != HTTP_RELAY_WAIT || x->out || x->response_body.done)
		return state;
	if (direct > 0 && !x->proxy->upstream->in && !x->proxy->upstream->is_stream)
		return read_reply_direct(x, direct);
	n = read_server(x);
	return n > 0 ? move_reply(x) : no_more_body(x, n);
}

/* --- towards the client --- */

/* Tests for a long response on a connection of its own. One large read already counts, because a few
 * more would make the kernel enlarge the socket's buffer. */
static bool is_bulk(const struct http_exchange *x)
{
	return (x->bytes_out >= TRANSPORT_BULK_BYTES ||
		       (!x->response_body.done && http_buffer_held(x->out).n >= REPLY_CHUNK)) &&
	       !x->proxy->upstream->is_stream;
}

enum http_relay_state http_relay_send_response(struct http_exchange *x)
{
	int error;

	if (!x->out)
		return HTTP_RELAY_DONE;
	if (is_bulk(x))
		link_limit_unread(&x->proxy->upstream->link);
	error = x->protocol->send(x);
	x->proxy->keeps_up = error == 0;
	if (error == -EAGAIN)
		return HTTP_RELAY_WAIT;
	if (error < 0)
		return http_relay_failed(x, -error, HTTP_RELAY_CLIENT_GONE);
	http_relay_note_progress(x);
	return HTTP_RELAY_DONE;
}

enum http_relay_state http_relay_response(struct http_exchange *x)
{
	enum http_relay_state state = http_relay_send_response(x);

	if (state != HTTP_RELAY_DONE)
		return state;
	if (http_exchange_response_done(x))
		return HTTP_RELAY_DONE;
	if (x->status == 0)
		state = read_head(x);
	else
		state = x->body_filter ? read_filtered(x) : read_reply(x);
	if (state != HTTP_RELAY_WAIT || !x->out)
		return state;
	state = http_relay_send_response(x);
	if (state != HTTP_RELAY_DONE)
		return state;
	return http_exchange_response_done(x) ? HTTP_RELAY_DONE : HTTP_RELAY_WAIT;
}
