#include "data/http/account.h"
#include "data/http/chain.h"
#include "data/http/hop.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/relay_internal.h"
#include "data/proxy/restart/accept.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

enum {
	REPLAY_MAX = 16384, /* largest request that is kept for a retry */
	READS_PER_SEND = 8,
};

/* --- from the client into to_server, once that is fully sent --- */

/* Tests whether more of an HTTP/1 body may be waiting in the client's socket. */
static bool can_read_socket(const struct http_exchange *x)
{
	return x->protocol->is_http1 && x->conn->link.readable && !x->request_body.done;
}

/* Returns how much to collect for one send, in a request that is too large for a retry. */
static size_t send_size(const struct http_exchange *x)
{
	bool is_long = x->request_body.kind == HTTP_BODY_CHUNKED ||
		       x->request_body.left > 2 * HTTP_RELAY_CHUNK;

	return is_long && can_read_socket(x) ? HTTP_RELAY_BULK : HTTP_RELAY_CHUNK;
}

static size_t body_room(const struct http_buffer *to)
{
	return MIN(http_buffer_room(to), HTTP_RELAY_BULK - http_buffer_held(to).n);
}

/* Reserves room for more of the body. Keeps the sent bytes for a retry, until the request would exceed
 * REPLAY_MAX. */
static bool reserve_for_server(struct http_exchange *x)
{
	size_t kept = http_buffer_held(x->proxy->to_server).n;

	if (x->proxy->replayable && kept + HTTP_FLOW_ROOM <= REPLAY_MAX)
		return http_buffer_reserve(
			http_relay_pool(x), &x->proxy->to_server, HTTP_FLOW_ROOM);
	http_relay_forget_request(x);
	return http_buffer_reserve(http_relay_pool(x), &x->proxy->to_server, send_size(x));
}

/* Counts body bytes. A client that has started its body no longer waits for 100 Continue. */
static void note_body(struct http_exchange *x, size_t n)
{
	http_account_body(x, n);
	if (n > 0)
		x->request.expects_continue = false;
}

static enum http_relay_state move_body(struct http_exchange *x)
{
	struct http_buffer *to = x->proxy->to_server;
	struct span in = http_buffer_held(*x->in);
	size_t held = in.n, n;

	n = http_flow_move(&x->request_body, &in, to->bytes + to->end, body_room(to));
	to->end += (uint32_t)n;
	http_buffer_take(http_relay_pool(x), x->in, held - in.n);
	note_body(x, held - in.n);
	if (x->request_body.kind == HTTP_BODY_CHUNKED)
		http_relay_note_converted(x, held - in.n);
	if (n > 0 || held > in.n)
		http_relay_note_progress(x);
	if (x->chain && x->request.body.kind != HTTP_BODY_LENGTH &&
		!http_chain_accepts_body(x, held - in.n))
		return HTTP_RELAY_TOO_LARGE;
	if (!http_trailers_cut(
		    http_relay_pool(x), &x->request_trailers, to, x->request_body.trailers))
		return HTTP_RELAY_TOO_LARGE;
	return x->request_body.error ? HTTP_RELAY_CLIENT_BAD : HTTP_RELAY_WAIT;
}

static enum http_relay_state read_body_direct(struct http_exchange *x, size_t max)
{
	struct http_conn *c = x->conn;
	struct http_buffer *to = x->proxy->to_server;
	ssize_t n;

	if (!c->link.readable)
		return HTTP_RELAY_WAIT;
	n = link_recv(&c->link, to->bytes + to->end, max);
	if (n == -EAGAIN)
		return HTTP_RELAY_WAIT;
	if (n <= 0)
		return http_relay_failed(x, (int)-n, HTTP_RELAY_CLIENT_GONE);
	to->end += (uint32_t)n;
	http_flow_passed(&x->request_body, (uint64_t)n);
	http_account_read(c, (size_t)n);
	note_body(x, (size_t)n);
	http_relay_note_progress(x);
	return HTTP_RELAY_WAIT;
}

/* Handles the end of the client's input. That completes a body without framing, and truncates any
 * other. */
static enum http_relay_state body_ended(struct http_exchange *x)
{
	struct span trailers = http_trailers_text(&x->request_trailers);
	struct http_buffer *to;

	if (!http_buffer_reserve(
		    http_relay_pool(x), &x->proxy->to_server, trailers.n + HTTP_FLOW_OVERHEAD))
		return HTTP_RELAY_NO_MEMORY;
	to = x->proxy->to_server;
	to->end += (uint32_t)http_flow_close(&x->request_body, trailers, to->bytes + to->end);
	if (!x->request_body.done)
		return http_relay_failed(x, 0, HTTP_RELAY_CLIENT_GONE);
	http_relay_note_progress(x);
	return HTTP_RELAY_WAIT;
}

static enum http_relay_state read_body_once(struct http_exchange *x)
{
	uint64_t direct = http_flow_direct(&x->request_body, body_room(x->proxy->to_server));
	size_t held = http_buffer_held(*x->in).n;

	if (!*x->in && direct > 0 && x->protocol->is_http1)
		return read_body_direct(x, (size_t)direct);
	if (*x->in) {
		enum http_relay_state state = move_body(x);

		if (state != HTTP_RELAY_WAIT || http_buffer_held(*x->in).n < held)
			return state;
	}
	/* The connection's own buffer has the size of a request head. */
	if (!x->proxy->replayable && can_read_socket(x) &&
		!http_relay_reserve(x, x->in, HTTP_RELAY_CHUNK, HTTP_RELAY_INPUT_OFFSET))
		return HTTP_RELAY_NO_MEMORY;
	switch (x->protocol->read(x)) {
	case HTTP_READ_BYTES:
		x->moved =
			true; /* even if nothing can be forwarded yet, as with part of a chunk size */
		return move_body(x);
	case HTTP_READ_NOTHING:
		return HTTP_RELAY_WAIT;
	case HTTP_READ_END:
		return body_ended(x);
	case HTTP_READ_RESET:
		return http_relay_failed(x, ECONNRESET, HTTP_RELAY_CLIENT_GONE);
	case HTTP_READ_NO_MEMORY:
		break;
	}
	return HTTP_RELAY_NO_MEMORY;
}

/* A read returns only one TLS record, so several reads fill a send. None waits for the client. */
static enum http_relay_state read_body(struct http_exchange *x)
{
	enum http_relay_state state;
	unsigned reads = 0;

	if (!reserve_for_server(x))
		return HTTP_RELAY_NO_MEMORY;
	do
		state = read_body_once(x);
	while (state == HTTP_RELAY_WAIT && !x->proxy->replayable && can_read_socket(x) &&
		body_room(x->proxy->to_server) >= HTTP_FLOW_ROOM && ++reads < READS_PER_SEND);
	return state;
}

/* --- towards the server --- */

void http_relay_sent(struct http_exchange *x, size_t n)
{
	struct http_upstream *u = x->proxy->upstream;

	if (!u->connected) {
		u->connected = true;
		http_account_server_opened(x);
	}
	x->proxy->sent += (uint32_t)n;
	http_relay_note_progress(x);
}

/* Records what unread/misread.h needs of the next n bytes, which have just been sent. A member always reads a body. */
static void note_sent(struct http_exchange *x, size_t n)
{
	struct http_upstream *u = x->proxy->upstream;
	const struct http_buffer *to = x->proxy->to_server;
	const uint8_t *bytes = to->bytes + to->start + x->proxy->sent;
	uint32_t of_head;

	if ((x->request.body.kind == HTTP_BODY_NONE && !u->last_body.has_bytes) || x->proxy->is_hop)
		return;
	if (u->sent_head_bytes == 0) { /* the shortest request line is longer than u->method */
		const uint8_t *space = memchr(bytes, ' ', sizeof(u->method));

		u->n_method = (uint8_t)(space ? (size_t)(space - bytes) : sizeof(u->method));
		memcpy(u->method, bytes, u->n_method);
	}
	of_head = (uint32_t)MIN(n, x->proxy->head_bytes - u->sent_head_bytes);
	u->sent_head_bytes += of_head;
	unread_body_add(&u->sent_body, span_of(bytes + of_head, n - of_head));
}

/* Handles a failed send. The relay keeps reading, because the server may have responded before
 * closing. */
static enum http_relay_state send_failed(struct http_exchange *x, int error)
{
	if (!x->proxy->upstream->connected)
		return http_relay_failed(x, error, HTTP_RELAY_NO_RESPONSE);
	x->proxy->send_broken = true;
	x->proxy->upstream->link.readable = true;
	return HTTP_RELAY_WAIT;
}

static enum http_relay_state send_to_stream(struct http_exchange *x)
{
	int error = http2_upstream_send(x);

	return error == 0 || error == -EAGAIN ? HTTP_RELAY_WAIT : send_failed(x, -error);
}

enum http_relay_state http_relay_send_unsent(struct http_exchange *x)
{
	struct link *link = &x->proxy->upstream->link;

	if (x->proxy->upstream->is_stream)
		return send_to_stream(x);
	if (x->proxy->upstream->accept_wait) {
		int error = accept_wait_check(x->proxy->upstream);

		if (error != 0)
			return error == -EAGAIN ? HTTP_RELAY_WAIT : send_failed(x, -error);
	}
	while (proxy_unsent(x).n > 0 && !link->blocked && !x->proxy->send_broken) {
		ssize_t n = link_send(link, proxy_unsent(x));

		if (n == -EAGAIN &&
			link_has_new_socket(link)) /* the handshake's timeout starts now */
			x->active = loop_now(x->conn->loop);
		if (n == -EAGAIN)
			break;
		if (n < 0)
			return send_failed(x, (int)-n);
		note_sent(x, (size_t)n);
		http_relay_sent(x, (size_t)n);
	}
	return HTTP_RELAY_WAIT;
}

void http_relay_forget_request(struct http_exchange *x)
{
	http_buffer_drop(http_relay_pool(x), &x->proxy->to_server);
	x->proxy->sent = 0;
	x->proxy->replayable = false;
}

enum http_relay_state http_relay_send_request(struct http_exchange *x)
{
	enum http_relay_state state = http_relay_send_unsent(x);

	if (state != HTTP_RELAY_WAIT || proxy_unsent(x).n > 0 || x->proxy->send_broken)
		return state;
	if (x->request_body.done) {
		if (x->status != 0)
			http_relay_forget_request(x);
		return state;
	}
	if (x->proxy->holds_body)
		return state;
	if (x->conn->hop && !http_hop_ask_body(x))
		return HTTP_RELAY_NO_MEMORY;
	state = read_body(x);
	return state == HTTP_RELAY_WAIT ? http_relay_send_unsent(x) : state;
}
