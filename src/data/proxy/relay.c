#include "data/proxy/relay.h"

#include "base/bug.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/pool.h"
#include "data/proxy/relay_internal.h"

/* One exchange lets others run after this many steps, or after this much input that it had to parse or compress.
 * Such input can cost a hundred times as much as a copy. Two large reads reach the limit. */
enum { STEPS_PER_ITERATION = 32, CONVERTED_PER_ITERATION = 120 << 10 };

/* Sends a TCP ACK at once for a partial response. A server that uses Nagle's algorithm holds back the
 * rest until then, and a delayed ACK would take 40 ms. */
static void acknowledge(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;
	bool has_part = u->in || (x->status != 0 && !x->response_body.done);
	bool continues = x->out && (u->in || u->link.readable); /* once x->out is sent */

	if (!has_part || continues || x->proxy->acknowledged)
		return;
	x->proxy->acknowledged = true;
	link_acknowledge(&u->link);
}

static bool is_large(const struct http_buffer *b)
{
	return b && b->size > 2 * HTTP_RELAY_CHUNK;
}

/* Frees the large buffers of a transfer that pauses. A read that ended inside a chunk's framing has left
 * a few bytes, which move to a small buffer. */
static void release_large_buffers(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;
	struct http_buffer *small = NULL;

	if (is_large(x->proxy->to_server) && !x->proxy->replayable && proxy_unsent(x).n == 0)
		http_relay_forget_request(x);
	if (!is_large(u->in) || u->is_stream || http_buffer_held(u->in).n > HTTP_RELAY_CHUNK ||
		!http_buffer_reserve(http_relay_pool(x), &small, http_buffer_held(u->in).n))
		return;
	http_buffer_put(small, http_buffer_held(u->in));
	http_buffer_drop(http_relay_pool(x), &u->in);
	u->in = small;
}

static enum http_relay_state wait_for_edges(struct http_exchange *x)
{
	struct link *server = &x->proxy->upstream->link;

	release_large_buffers(x);
	if (!x->proxy->upstream->is_stream)
		acknowledge(x);
	if (!x->request_body.done && x->status == 0)
		link_expect_more(&x->conn->link);
	if (!x->protocol->watch(x))
		return HTTP_RELAY_NO_MEMORY;
	if (!x->proxy->upstream->is_stream &&
		!link_watch(server, x->conn->loop->poller, server->blocked))
		return HTTP_RELAY_NO_MEMORY;
	return HTTP_RELAY_WAIT;
}

/* Tests whether the server still expects request body. An error status, or a final response instead of
 * 100 Continue, declines the rest. */
static bool server_awaits_body(const struct http_exchange *x)
{
	if (x->status >= 400 || x->request.expects_continue || x->proxy->send_broken)
		return false;
	if (x->proxy->upstream->is_stream)
		return http2_upstream_awaits_request(x->proxy->upstream);
	return !x->proxy->upstream->link.failed && (!x->request_body.done || proxy_unsent(x).n > 0);
}

/* Continues an upload after the response is complete. Sends the end of the response now, because the
 * client may wait for it. */
static enum http_relay_state continue_upload(struct http_exchange *x)
{
	x->proxy->response_keeps_alive =
		false; /* the server may mistake the body for another request */
	if (!x->protocol->is_http1 || x->request.minor == 0 || x->proxy->upstream->link.ended) {
		x->closes = true;
		x->protocol->end(x);
	}
	return HTTP_RELAY_WAIT;
}

static enum http_relay_state step(struct http_exchange *x)
{
	enum http_relay_state state;

	if (x->phase == HTTP_PHASE_TUNNEL)
		return http_relay_tunnel(x);
	state = http_relay_send_request(x);
	if (state == HTTP_RELAY_WAIT)
		state = http_relay_response(x);
	return state == HTTP_RELAY_DONE && server_awaits_body(x) ? continue_upload(x) : state;
}

enum http_relay_state http_relay_run(struct http_exchange *x)
{
	struct http_proxy *proxy;

	BUG_ON(!x->proxy->upstream);
	proxy = x->proxy->upstream->proxy;
	proxy->converted = 0;
	for (unsigned n = 0; n < STEPS_PER_ITERATION; n++) {
		enum http_relay_state state;

		x->moved = false;
		state = step(x);
		if (state != HTTP_RELAY_WAIT)
			return state;
		if (!x->moved)
			return wait_for_edges(x);
		/* A subrequest that yields would wait for a timer. */
		if (proxy->converted >= CONVERTED_PER_ITERATION && x->is_request)
			break;
	}
	return HTTP_RELAY_YIELD;
}
