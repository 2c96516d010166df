#include "data/proxy/proxy.h"

#include "base/bug.h"
#include "data/http/account.h"
#include "data/http/chain.h"
#include "data/io/proxy_header.h"
#include "data/proxy/connection_auth.h"
#include "data/proxy/context.h"
#include "data/proxy/forward.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/pool.h"
#include "data/proxy/queue.h"
#include "data/proxy/relay.h"
#include "data/proxy/sticky.h"

#include <errno.h>

enum {
	BACKOFF_MAX_MS = 1000, /* before servers that failed are tried again */
	UNDONE_MAX = 3,	       /* of one request, by connections that close or are full */
	CLOSE_GRACE_MS = 750,  /* without progress, after the client has closed */
};

static const struct config_listener_timeouts *timeouts_of(const struct http_exchange *x)
{
	const struct config_listener *l = http_exchange_listener(x);

	return x->route >= 0 ? &l->routes[x->route].timeouts : &l->timeouts;
}

static const struct config_backend *backend_of(const struct http_exchange *x)
{
	return http_exchange_generation(x)->backends[x->backend];
}

/* The status over HTTP of this very node answers, which is no backend: no choice, no counters, one try. */
static bool asks_for_status(const struct http_exchange *x)
{
	return x->backend == UINT16_MAX;
}

static struct http_proxy *proxy_of(const struct http_exchange *x)
{
	return x->conn->http->proxy;
}

/* --- abort_on_close --- */

/* An HTTP/2 connection is always read, so it needs no such check. A tunnel forwards the close. */
static void note_client_close(struct http_exchange *x)
{
	struct http_conn *c = x->conn;

	if (x->protocol->is_http1 && x->phase != HTTP_PHASE_TUNNEL && c->closed_at.us == 0 &&
		link_peer_has_closed(&c->link))
		c->closed_at = loop_now(c->loop);
}

/* A client that left and one that half-closed look the same until the worker sends something. The server therefore gets a
 * grace period, which restarts with every byte moved. */
static struct mono abort_deadline(const struct http_exchange *x)
{
	struct mono closed = x->conn->closed_at;

	if (closed.us == 0 || !http_exchange_listener(x)->abort_on_close ||
		x->phase == HTTP_PHASE_TUNNEL || x->phase == HTTP_PHASE_LOCAL)
		return MONO_NEVER;
	/* Neither a slow reader nor an upload that the server has accepted is aborted. */
	if (x->conn->link.blocked || http_exchange_response_done(x))
		return MONO_NEVER;
	return mono_add_ms(closed.us > x->active.us ? closed : x->active, CLOSE_GRACE_MS);
}

/* --- timeouts --- */

static uint64_t backoff_ms(const struct http_exchange *x)
{
	uint64_t ms = timeouts_of(x)->connect_ms;

	return ms > 0 && ms < BACKOFF_MAX_MS ? ms : BACKOFF_MAX_MS;
}

static uint64_t queue_limit_ms(const struct http_exchange *x)
{
	uint64_t ms = asks_for_status(x) ? CONFIG_NOT_SAID : backend_of(x)->queue.timeout_ms;

	return ms == CONFIG_NOT_SAID ? timeouts_of(x)->connect_ms : ms;
}

/* The client has sent all, or waits to be asked for the rest. */
static bool is_servers_turn(const struct http_exchange *x)
{
	return x->status == 0 && (x->request_body.done || x->request.expects_continue);
}

static uint64_t exchange_limit_ms(const struct http_exchange *x)
{
	const struct config_listener_timeouts *t = timeouts_of(x);

	if (!x->upstream->connected)
		return t->connect_ms;
	return is_servers_turn(x) ? t->response_ms : t->idle_ms;
}

static struct mono deadline_of(const struct http_exchange *x)
{
	uint64_t ms = 0;

	switch (x->phase) {
	case HTTP_PHASE_SUSPENDED:
		ms = MIDDLEWARE_SUSPEND_MS;
		break;
	case HTTP_PHASE_CHOOSE:
		ms = queue_limit_ms(x);
		break;
	case HTTP_PHASE_BACKOFF:
		ms = backoff_ms(x);
		break;
	case HTTP_PHASE_EXCHANGE:
		ms = exchange_limit_ms(x);
		break;
	case HTTP_PHASE_TUNNEL:
		ms = timeouts_of(x)->tunnel_ms;
		break;
	case HTTP_PHASE_LOCAL: /* of a connection's own it is the connection's limit */
		ms = x->protocol->is_http1 ? 0 : timeouts_of(x)->idle_ms;
		break;
	}
	return ms > 0 ? mono_add_ms(x->active, ms) : MONO_NEVER;
}

/* Activity moves no timer: it stands at or before the deadline, and looks again when it fires. */
void http_proxy_arm_timer(struct http_exchange *x)
{
	struct mono due = deadline_of(x), aborts = abort_deadline(x);

	if (aborts.us < due.us)
		due = aborts;
	if (!timer_is_set(&x->timer) || due.us < x->timer.wheel.deadline.us)
		loop_set_timer(x->conn->loop, &x->timer, due);
}

static void enter(struct http_exchange *x, enum http_phase phase)
{
	x->phase = phase;
	x->active = loop_now(x->conn->loop);
}

/* --- leaving a server --- */

static void leave(struct http_exchange *x, bool keep)
{
	struct loop *loop = x->conn->loop;

	if (x->upstream && keep)
		http_pool_keep(x->upstream);
	else if (x->upstream &&
		 (x->reason == END_VIP_MOVED ||
			 (x->phase == HTTP_PHASE_TUNNEL && x->reason == END_CLIENT_RESET)))
		http_pool_reset(x->upstream);
	else if (x->upstream)
		http_pool_close(x->upstream);
	x->upstream = NULL;
	if (!x->counts_server)
		return;
	http_account_server_closed(x);
	balancer_release(loop, x->backend, x->server_id);
	x->counts_server = false;
	loop->some_ended = true;
}

/* --- responses of our own --- */

/* What was begun cannot be taken back: then the connection ends. */
static enum http_proxy_state give_up(
	struct http_exchange *x, unsigned status, enum end_reason reason, const char *why)
{
	leave(x, false);
	if (x->status != 0) {
		x->reason = (uint8_t)reason;
		return HTTP_PROXY_ENDED;
	}
	http_relay_forget_request(x);
	enter(x, HTTP_PHASE_LOCAL); /* behind what there is: interim responses, half sent perhaps */
	http_exchange_refuse(x, status, reason, why);
	return HTTP_PROXY_NEXT; /* middleware may hold the response to fetch an error page */
}

/* --- 1. choose --- */

/* See retry_failed_servers() in conn.c. */
static void retry_failed_servers(struct http_exchange *x)
{
	struct mono again = mono_add_ms(x->active, BACKOFF_MAX_MS);

	if (mono_reached(loop_now(x->conn->loop), again))
		balancer_forget_tries(&x->choice);
}

/* A queued request gets no grace period: a full server should not work for a client that has probably left. */
static enum http_proxy_state wait_in_queue(struct http_exchange *x)
{
	if (x->protocol->is_gone(x) && http_exchange_listener(x)->abort_on_close) {
		http_queue_remove(x);
		x->reason = END_CLIENT_CLOSED;
		return HTTP_PROXY_ENDED;
	}
	retry_failed_servers(x);
	if (http_queue_add(x))
		return HTTP_PROXY_WAIT;
	return give_up(x, 503, END_QUEUE_FULL, NULL);
}

static bool begin_connect(struct http_exchange *x, int *ret_error);

/* If every server is down by its checks, the failed attempts only confirm that the backend is unavailable. */
static unsigned failure_status(const struct http_exchange *x, enum end_reason reason)
{
	if (!asks_for_status(x) && loop_snapshot(x->conn->loop)->backends[x->backend].failing_open)
		return 503;
	return reason == END_CONNECT_TIMEOUT ? 504 : 502;
}

/* With another server, if there may be one more try; `reason` is told where there is none. */
static enum http_proxy_state try_again(struct http_exchange *x, enum end_reason reason)
{
	leave(x, false);
	if (asks_for_status(x) || x->retries >= backend_of(x)->retries ||
		balancer_is_exhausted(x->conn->loop, x->backend, &x->choice))
		return give_up(x, failure_status(x, reason), reason, NULL);
	x->retries++;
	enter(x, HTTP_PHASE_CHOOSE);
	return HTTP_PROXY_NEXT;
}

static enum http_proxy_state server_failed(
	struct http_exchange *x, int error, enum end_reason reason)
{
	const struct selected_server server = {x->server_id, x->server_index};

	if (!asks_for_status(x))
		balancer_failed(proxy_of(x)->connector, &x->choice, &server, error);
	return try_again(x, reason);
}

static enum http_proxy_state connect_failed(struct http_exchange *x, int error)
{
	if (!asks_for_status(x))
		http_account_connect_failed(x);
	if (tls_is_error(error))
		return server_failed(x, error, END_SERVER_TLS);
	return server_failed(
		x, error, error == ETIMEDOUT ? END_CONNECT_TIMEOUT : END_CONNECT_FAILED);
}

static enum http_proxy_state chosen(struct http_exchange *x, const struct selected_server *server)
{
	int error;

	http_queue_remove(x);
	http_account_chosen(x, server->server);
	x->server_id = server->server;
	x->server_index = server->server_index;
	x->counts_server = true;
	enter(x, HTTP_PHASE_EXCHANGE);
	if (begin_connect(x, &error))
		return HTTP_PROXY_NEXT;
	if (errno_is_shortage(error))
		return give_up(x, 503, END_NO_DESCRIPTORS, NULL);
	return connect_failed(x, error);
}

static enum http_proxy_state choose_status(struct http_exchange *x)
{
	const struct endpoint to = {
		.addr = http_exchange_generation(x)->config->status.http_binds[0]};
	int error;

	enter(x, HTTP_PHASE_EXCHANGE);
	x->sent = 0;
	x->upstream = http_pool_connect(proxy_of(x), UINT32_MAX, &to, span_of(NULL, 0), x, &error);
	return x->upstream ? HTTP_PROXY_NEXT : give_up(x, 503, END_CONNECT_FAILED, NULL);
}

static enum http_proxy_state choose(struct http_exchange *x)
{
	struct selected_server server;

	if (asks_for_status(x))
		return choose_status(x);
	if (http_queue_is_behind(x))
		return wait_in_queue(x);
	switch (balancer_select(x->conn->loop, x->backend, &x->client, &x->choice, &server)) {
	case UPSTREAM_CHOSEN:
		return chosen(x, &server);
	case UPSTREAM_FULL:
		return wait_in_queue(x);
	case UPSTREAM_TRIED_ALL:
		http_queue_remove(x);
		enter(x, HTTP_PHASE_BACKOFF);
		return HTTP_PROXY_WAIT;
	case UPSTREAM_NONE:
	case UPSTREAM_GONE:
		break;
	}
	http_queue_remove(x);
	return give_up(x, 503, END_NO_SERVER, NULL);
}

/* --- 2. connect --- */

/* Whose connections carry who the client is serves no other client. */
static bool may_share(const struct http_exchange *x)
{
	return !asks_for_status(x) && backend_of(x)->proxy_protocol == PROXY_OFF;
}

static bool may_reuse(const struct http_exchange *x)
{
	return may_share(x) && backend_of(x)->reuse != REUSE_NEVER;
}

static struct span proxy_header(struct http_exchange *x, uint8_t header[PROXYPROTO_WRITE_MAX])
{
	struct http_conn *c = x->conn;
	const struct proxyproto_tlvs tlvs = {0};

	if (may_share(x))
		return span_of(NULL, 0);
	if (c->local.family == AF_UNSPEC)
		link_local(&c->link, &c->local);
	return span_of(header, proxy_header_write(header, backend_of(x)->proxy_protocol, &c->client,
				       &c->local, &tlvs));
}

static bool put_proxy_header(struct http_exchange *x)
{
	uint8_t header[PROXYPROTO_WRITE_MAX];

	return http_buffer_put_first(
		&x->conn->loop->buffers, &x->to_server, proxy_header(x, header));
}

static struct http_upstream *connect_to(
	struct http_exchange *x, const struct endpoint *to, int *ret_error)
{
	uint8_t header[PROXYPROTO_WRITE_MAX];

	if (backend_of(x)->protocol == PROTOCOL_H2C)
		return http2_upstream_join(
			proxy_of(x), x->server_id, to, proxy_header(x, header), x, ret_error);
	if (to->tls && x->has_proxy_header) { /* a reload turned TLS on between two attempts */
		*ret_error = ECONNABORTED;
		return NULL;
	}
	return http_pool_connect(proxy_of(x), x->server_id, to,
		to->tls ? proxy_header(x, header) : span_of(NULL, 0), x, ret_error);
}

/* If not, it goes where the server has surely not gone away. A body may be longer than what is kept for another try. */
static bool can_be_sent_twice(const struct http_exchange *x)
{
	return http_method_is_idempotent(x->request.method) &&
	       x->request.body.kind == HTTP_BODY_NONE;
}

static bool begin_connect(struct http_exchange *x, int *ret_error)
{
	struct http_proxy *proxy = proxy_of(x);
	const struct snapshot_backend *b = &loop_snapshot(proxy->loop)->backends[x->backend];
	const struct endpoint to = endpoint_of_server(b, x->server_index);

	x->sent = 0;
	x->send_broken = false;
	/* What an old connection has failed is sent over a new one. */
	if (may_reuse(x) && backend_of(x)->protocol == PROTOCOL_HTTP1 && x->refusals == 0)
		x->upstream = http_pool_take(proxy, x->server_id, &to, !can_be_sent_twice(x), x);
	if (x->upstream) {
		http_account_server_reused(x);
		return true;
	}
	x->upstream = connect_to(x, &to, ret_error);
	if (!x->upstream && errno_is_shortage(*ret_error)) {
		http_pool_drop(proxy, UINT32_MAX);
		http2_upstream_drop_idle(proxy);
		x->upstream = connect_to(x, &to, ret_error);
	}
	if (x->upstream && x->upstream->is_stream) {
		if (x->upstream->connected)
			http_account_server_reused(x);
		return true;
	}
	if (x->upstream && !may_share(x) && !to.tls && !x->has_proxy_header) {
		x->has_proxy_header = put_proxy_header(x);
		*ret_error = ENOMEM;
		return x->has_proxy_header;
	}
	return x->upstream != NULL;
}

/* --- 3. the exchange --- */

/* The server is gone without a byte of a response. Nothing was done where it never took the connection,
 * and nothing twice where the method allows. */
static enum http_proxy_state unanswered(struct http_exchange *x, int error)
{
	bool was_refused = http2_upstream_refused(x->upstream);
	bool was_reused = x->upstream->reused || was_refused;
	bool safe = x->replayable && (was_refused || http_method_is_idempotent(x->request.method));

	was_reused = was_reused && x->refusals++ < (x->upstream->is_stream ? UNDONE_MAX : 1);
	/* A server that rejects the client certificate has not read the request. */
	if (!x->upstream->connected || (tls_is_error(error) && x->replayable))
		return connect_failed(x, error);
	if (tls_is_error(error)) {
		connector_report_failure(proxy_of(x)->connector, x->server_id, error);
		return give_up(x, 502, END_SERVER_TLS, NULL);
	}
	if (!safe)
		return give_up(x, 502, END_SERVER_RESET, NULL);
	if (was_reused) { /* it had only waited too long: no fault of the server */
		leave(x, false);
		enter(x, HTTP_PHASE_CHOOSE);
		return HTTP_PROXY_NEXT;
	}
	return server_failed(x, ECONNRESET, END_SERVER_RESET);
}

/* The response is out. The connection to the server is free where both messages are over. */
static enum http_proxy_state finish(struct http_exchange *x)
{
	bool whole = x->request_body.done && x->sent == http_buffer_held(x->to_server).n;

	if (!whole)
		x->closes = true;
	leave(x, whole && x->response_keeps_alive && may_reuse(x));
	return HTTP_PROXY_DONE;
}

static enum http_proxy_state exchange(struct http_exchange *x)
{
	switch (http_relay_run(x)) {
	case HTTP_RELAY_WAIT:
		return HTTP_PROXY_WAIT;
	case HTTP_RELAY_YIELD:
		return HTTP_PROXY_YIELD;
	case HTTP_RELAY_DONE:
		return x->phase == HTTP_PHASE_TUNNEL ? HTTP_PROXY_ENDED : finish(x);
	case HTTP_RELAY_NO_RESPONSE:
		return unanswered(x, x->error);
	case HTTP_RELAY_CLIENT_GONE:
		x->reason = x->error ? END_CLIENT_RESET : END_CLIENT_CLOSED;
		return HTTP_PROXY_ENDED;
	case HTTP_RELAY_CLIENT_BAD:
		return give_up(x, 400, END_REQUEST_MALFORMED, x->request_body.error);
	case HTTP_RELAY_TOO_LARGE:
		return give_up(x, 413, END_REQUEST_TOO_LARGE, "the request body exceeds max_body");
	case HTTP_RELAY_SERVER_BAD:
		return give_up(x, 502, END_ANSWER_MALFORMED, NULL);
	case HTTP_RELAY_SERVER_GONE:
		x->reason = END_SERVER_RESET;
		return HTTP_PROXY_ENDED;
	case HTTP_RELAY_REPLACED:
		leave(x, false);
		http_relay_forget_request(x);
		if (x->phase != HTTP_PHASE_SUSPENDED)
			enter(x, HTTP_PHASE_LOCAL);
		return HTTP_PROXY_NEXT;
	case HTTP_RELAY_NO_MEMORY:
		return give_up(x, 503, END_NO_MEMORY, NULL);
	}
	return HTTP_PROXY_WAIT;
}

/* --- the driver --- */

static enum http_proxy_state step(struct http_exchange *x)
{
	switch (x->phase) {
	case HTTP_PHASE_CHOOSE:
		return choose(x);
	case HTTP_PHASE_SUSPENDED:
	case HTTP_PHASE_BACKOFF:
		return HTTP_PROXY_WAIT;
	case HTTP_PHASE_EXCHANGE:
	case HTTP_PHASE_TUNNEL:
		return exchange(x);
	case HTTP_PHASE_LOCAL:
		break;
	}
	return HTTP_PROXY_LOCAL;
}

enum http_proxy_state http_proxy_run(struct http_exchange *x)
{
	enum http_proxy_state state;

	do
		state = step(x);
	while (state == HTTP_PROXY_NEXT);
	if (state == HTTP_PROXY_WAIT) {
		note_client_close(x);
		http_proxy_arm_timer(x);
	}
	return state;
}

/* See conn_lose_server(). */
bool http_proxy_lose_server(struct http_exchange *x)
{
	const struct selected_server server = {x->server_id, x->server_index};

	if (x->phase != HTTP_PHASE_EXCHANGE || x->upstream->connected)
		return false;
	balancer_failed(proxy_of(x)->connector, &x->choice, &server, ECONNRESET);
	leave(x, false);
	enter(x, HTTP_PHASE_CHOOSE);
	x->protocol->wake(x);
	return true;
}

static void on_timer(struct timer *t);

void http_proxy_init(struct http_exchange *x)
{
	list_init(&x->waiting);
	timer_init(&x->timer, on_timer);
	x->active = x->started;
}

static bool keeps_trailer(struct http_flow *f, struct span name)
{
	return http_forward_keeps_trailer(
		container_of(f, struct http_exchange, request_body), name);
}

bool http_proxy_begin(struct http_exchange *x, struct span bytes)
{
	struct http_body body = x->request.body;
	bool is_h2c = x->backend != UINT16_MAX && backend_of(x)->protocol == PROTOCOL_H2C;

	if (is_h2c && x->has_open_body) /* whatever its length: trailers may follow */
		body.kind = HTTP_BODY_CLOSE;
	x->asked_upgrade = x->request.upgrade.n > 0 && !is_h2c;
	http_flow_begin(&x->request_body, body,
		!is_h2c && (body.kind == HTTP_BODY_CHUNKED || body.kind == HTTP_BODY_CLOSE));
	x->request_body.apart = is_h2c;
	x->request_body.keeps = keeps_trailer;
	x->replayable = true;
	enter(x, HTTP_PHASE_CHOOSE);
	http_account_backend_opened(x);
	http_sticky_read(x, bytes);
	connection_auth_request(x, bytes);
	return http_forward_request(x, bytes);
}

void http_proxy_release(struct http_exchange *x)
{
	http_queue_remove(x);
	leave(x, false);
	loop_stop_timer(x->conn->loop, &x->timer);
	http_buffer_drop(&x->conn->loop->buffers, &x->to_server);
}

/* --- time is up --- */

/* It is the server that takes no more of the request. */
static bool has_unsent(const struct http_exchange *x)
{
	return x->sent < http_buffer_held(x->to_server).n;
}

static void handle_timeout(struct http_exchange *x)
{
	switch (x->phase) {
	case HTTP_PHASE_SUSPENDED:
		http_chain_cancel(x);
		give_up(x, 503, http_chain_suspended_by(x)->timeout_reason, NULL);
		break;
	case HTTP_PHASE_CHOOSE:
		http_queue_remove(x);
		give_up(x, 503, END_SERVERS_FULL, NULL);
		break;
	case HTTP_PHASE_BACKOFF:
		balancer_forget_tries(&x->choice);
		enter(x, HTTP_PHASE_CHOOSE);
		break;
	case HTTP_PHASE_EXCHANGE:
		if (!x->upstream->connected) {
			http2_upstream_timed_out(x->upstream);
			connect_failed(x, ETIMEDOUT);
		} else if (is_servers_turn(x) || (x->status == 0 && has_unsent(x)))
			give_up(x, 504, END_ANSWER_TIMEOUT, NULL);
		else
			x->timed_out = give_up(x, 408, END_IDLE_TIMEOUT, NULL) == HTTP_PROXY_ENDED;
		break;
	case HTTP_PHASE_TUNNEL:
	case HTTP_PHASE_LOCAL:
		x->reason = END_IDLE_TIMEOUT;
		x->timed_out = true;
		break;
	}
}

/* A response waits for its client. The socket is full, and room in it is told only when a good part of it is free: one that reads
 * slowly may be at that for longer than the timeout. */
static bool client_is_reading(struct http_exchange *x)
{
	const struct config_listener_timeouts *t = timeouts_of(x);
	bool waits = x->status != 0 && x->conn->link.blocked && (x->out || x->rest.n > 0);

	return waits && http_conn_is_reading(
				x->conn, x->phase == HTTP_PHASE_TUNNEL ? t->tunnel_ms : t->idle_ms);
}

static void on_timer(struct timer *t)
{
	struct http_exchange *x = container_of(t, struct http_exchange, timer);
	struct mono now = loop_now(x->conn->loop);

	if (mono_reached(now, abort_deadline(x))) {
		x->protocol->finish(x, END_CLIENT_CLOSED);
		return;
	}
	if (mono_reached(now, deadline_of(x)) && client_is_reading(x))
		x->active = now;
	if (!mono_reached(now, deadline_of(x))) {
		http_proxy_arm_timer(x);
		return;
	}
	handle_timeout(x);
	if (x->timed_out)
		x->protocol->finish(x, (enum end_reason)x->reason);
	else
		x->protocol->drive(x);
}

void http_proxy_suspend(struct http_exchange *x)
{
	enter(x, HTTP_PHASE_SUSPENDED);
	http_proxy_arm_timer(x);
}

const char *http_proxy_phase(const struct http_exchange *x)
{
	switch (x->phase) {
	case HTTP_PHASE_SUSPENDED:
		return http_chain_suspended_by(x)->name;
	case HTTP_PHASE_CHOOSE:
		return "queue";
	case HTTP_PHASE_BACKOFF:
		return "retry";
	case HTTP_PHASE_EXCHANGE:
		return x->upstream && x->upstream->connected ? "exchange" : "connect";
	case HTTP_PHASE_TUNNEL:
		return "tunnel";
	case HTTP_PHASE_LOCAL:
		break;
	}
	return "answer";
}
