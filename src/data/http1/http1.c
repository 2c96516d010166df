#include "data/http1/http1.h"

#include "base/bug.h"
#include "data/http/account.h"
#include "data/http/exchange.h"
#include "data/http/hop.h"
#include "data/io/proxy_header.h"
#include "data/proxy/pool.h"
#include "data/proxy/proxy.h"

#include <errno.h>

enum { READS_PER_ITERATION = 32 }; /* so that a stream of empty lines cannot hold the worker */

static enum http_step refuse_bad_head(struct http_conn *c)
{
	if (c->requests == 0 && proxy_header_begins(http_buffer_held(c->in)))
		return http_conn_finish(c, END_PROXY_REFUSED);
	http_account_bad_head(c->exchange, http_buffer_held(c->in));
	c->exchange->closes = true;
	http_exchange_refuse_head(c->exchange);
	return HTTP_STEP_RESPOND;
}

static enum http_read_result protocol_read(struct http_exchange *x)
{
	return http_conn_read(x->conn);
}

static bool protocol_watch(struct http_exchange *x)
{
	struct link *link = &x->conn->link;

	return link_watch(link, x->conn->loop->poller, link->blocked);
}

static bool protocol_is_gone(const struct http_exchange *x)
{
	return x->conn->link.ended || x->conn->link.failed;
}

static void protocol_end(struct http_exchange *x)
{
	link_end(&x->conn->link);
}

static void protocol_drive(struct http_exchange *x)
{
	http_conn_drive(x->conn);
}

static void protocol_finish(struct http_exchange *x, enum end_reason reason)
{
	http_conn_finish(x->conn, reason);
}

static int send_out(struct http_exchange *x);

static const struct http_protocol protocol = {
	.read = protocol_read,
	.send = send_out,
	.watch = protocol_watch,
	.is_gone = protocol_is_gone,
	.end = protocol_end,
	.drive = protocol_drive,
	.wake = protocol_drive,
	.finish = protocol_finish,
	.is_http1 = true,
};

/* Tests for the empty line that old clients send after a body. It starts no request (RFC 9112
 * 2.2). */
static bool is_empty_line(const struct http_conn *c)
{
	return c->requests > 0 && span_eq(http_buffer_held(c->in), span_str("\r\n"));
}

/* Tests whether the input so far matches the first line of HTTP/2's connection preface. */
static bool may_be_http2(const struct http_conn *c, bool *ret_is_sure)
{
	const struct span line = span_str("PRI * HTTP/2.0\r\n"), held = http_buffer_held(c->in);

	*ret_is_sure = held.n >= line.n;
	return held.p && memcmp(held.p, line.p, *ret_is_sure ? line.n : held.n) == 0;
}

/* Parses the buffered part of a request head. Returns HTTP_STEP_HEAD if more is needed. */
static enum http_step parse_head(struct http_conn *c)
{
	bool is_sure;

	if (!c->exchange && c->hop) {
		enum http_hop_result result = http_hop_read_header(c);

		if (result == HTTP_HOP_MORE)
			return HTTP_STEP_HEAD;
		if (result == HTTP_HOP_BAD)
			return http_conn_finish(c, END_PROXY_MALFORMED);
		if (result == HTTP_HOP_NEW_CLIENT)
			http_pool_drop_client(c);
	} else if (!c->exchange && is_empty_line(c)) {
		http_buffer_drop(http_conn_pool(c), &c->in);
		return HTTP_STEP_HEAD;
	} else if (!c->exchange && c->requests == 0 && !c->link.tls && may_be_http2(c, &is_sure)) {
		return is_sure ? HTTP_STEP_HTTP2 : HTTP_STEP_HEAD;
	}
	if (!c->exchange) {
		c->exchange = http_exchange_new(c, &protocol, &c->in);
		if (!c->exchange)
			return http_conn_finish(c, END_NO_MEMORY);
		if (c->requests > 0)
			http_conn_set_deadline(c, http_conn_listener(c)->timeouts.request_ms);
	}
	switch (http_head_parse(&c->exchange->head, http_buffer_held(c->in))) {
	case HTTP_HEAD_MORE:
		return HTTP_STEP_HEAD;
	case HTTP_HEAD_BAD:
		return refuse_bad_head(c);
	case HTTP_HEAD_DONE:
		break;
	}
	c->requests++;
	http_exchange_begin(c->exchange);
	return HTTP_STEP_RESPOND;
}

/* Handles a close by the client, which is an error only in the middle of a request. */
static enum http_step gone(struct http_conn *c, bool reset)
{
	if (c->exchange)
		return http_conn_finish(c, END_REQUEST_CLOSED);
	return http_conn_finish(c, reset ? END_CLIENT_RESET : END_CLIENT_CLOSED);
}

enum http_step http1_head(struct http_conn *c)
{
	enum http_step next =
		http_buffer_held(c->in).n > 0 && !c->exchange ? parse_head(c) : HTTP_STEP_HEAD;

	for (unsigned reads = 0; next == HTTP_STEP_HEAD; reads++) {
		if (reads == READS_PER_ITERATION) {
			http_conn_schedule(c);
			return HTTP_STEP_WAIT;
		}
		switch (http_conn_read(c)) {
		case HTTP_READ_BYTES:
			next = parse_head(c);
			break;
		case HTTP_READ_NOTHING:
			link_expect_more(&c->link);
			return http_conn_wait(c, false);
		case HTTP_READ_END:
			return gone(c, false);
		case HTTP_READ_RESET:
			return gone(c, true);
		case HTTP_READ_NO_MEMORY:
			return http_conn_finish(c, END_NO_MEMORY);
		}
	}
	return next;
}

static int send_out(struct http_exchange *x)
{
	struct http_conn *c = x->conn;

	if (c->link.blocked)
		return -EAGAIN;
	while (x->out || x->rest.n > 0) {
		struct span bytes = x->out ? http_buffer_held(x->out) : x->rest;
		ssize_t n = link_send(&c->link, bytes);

		if (n < 0)
			return (int)n;
		http_account_sent(c, (size_t)n);
		http_account_response(x, (size_t)n);
		if (x->out)
			http_buffer_take(http_conn_pool(c), &x->out, (size_t)n);
		else
			x->rest = span_of(x->rest.p + n, x->rest.n - (size_t)n);
	}
	return 0;
}

void http1_end(struct http_conn *c)
{
	http_account_end(c->exchange);
	http_exchange_free(c->exchange);
	c->exchange = NULL;
}

/* Tests whether a drain began too late for "Connection: close" and the client is now idle. */
static bool is_idle_during_drain(const struct http_conn *c)
{
	return c->loop->draining && !c->http->idle_may_stay && http_buffer_held(c->in).n == 0 &&
	       !link_has_unread(&c->link);
}

/* Ends an exchange whose response was sent, then waits for the next request or closes. */
static enum http_step finish_response(struct http_conn *c)
{
	bool closes = c->exchange->closes;

	c->reason = c->exchange->reason;
	http1_end(c);
	if (!closes && is_idle_during_drain(c))
		return http_conn_finish(c, END_STOPPING);
	if (!closes) {
		http_conn_set_deadline(
			c, c->hop ? HTTP_HOP_IDLE_MS : http_conn_listener(c)->timeouts.idle_ms);
		return HTTP_STEP_HEAD;
	}
	return http_conn_linger(c);
}

static enum http_step send_local(struct http_conn *c)
{
	int error;

	if (c->exchange->status == 0) /* nothing to send: out of memory */
		return http_conn_finish(c, (enum end_reason)c->exchange->reason);
	error = send_out(c->exchange);
	if (error == 0)
		return finish_response(c);
	if (error != -EAGAIN)
		return http_conn_finish(c, END_CLIENT_RESET);
	http_conn_set_deadline(c, http_exchange_timeouts(c->exchange)->silence_ms);
	http_exchange_arm_timer(c->exchange);
	return http_conn_wait(c, true);
}

/* While the exchange runs, its timeouts replace the connection's. */
enum http_step http1_respond(struct http_conn *c)
{
	struct http_exchange *x = c->exchange;

	if (x->phase == HTTP_PHASE_LOCAL)
		return send_local(c);
	if (c->link.failed)
		return http_conn_finish(c, END_CLIENT_RESET);
	c->deadline = MONO_NEVER;
	switch (http_proxy_run(x)) {
	case HTTP_PROXY_WAIT:
		return http_conn_wait(c, c->link.blocked);
	case HTTP_PROXY_YIELD:
		http_conn_schedule(c);
		return HTTP_STEP_WAIT;
	case HTTP_PROXY_LOCAL:
		return send_local(c);
	case HTTP_PROXY_DONE:
		return finish_response(c);
	case HTTP_PROXY_ENDED:
		/* Linger: the client may keep sending, and must still get the server's last
		 * bytes. */
		if (x->phase == HTTP_PHASE_TUNNEL && x->reason == END_SERVER_RESET)
			return finish_response(c);
		return http_conn_finish(c, (enum end_reason)x->reason);
	case HTTP_PROXY_NEXT:
		break;
	}
	BUG_ON(true);
	return HTTP_STEP_GONE;
}

enum http_step http1_timed_out(struct http_conn *c)
{
	if (!c->exchange) /* no request has begun, so send no 408 */
		return http_conn_finish(
			c, c->requests > 0 ? END_IDLE_TIMEOUT : END_REQUEST_TIMEOUT);
	http_account_bad_head(c->exchange, http_buffer_held(c->in));
	c->exchange->closes = true;
	http_exchange_refuse(c->exchange, 408, END_REQUEST_TIMEOUT, NULL);
	return HTTP_STEP_RESPOND;
}
