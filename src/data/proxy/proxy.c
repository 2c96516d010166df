#include "data/proxy/proxy.h"

#include "data/http/account.h"
#include "data/http/chain.h"
#include "data/http/hop.h"
#include "data/http/origin.h"
#include "data/io/proxy_header.h"
#include "data/io/tls_connect.h"
#include "data/proxy/attempt.h"
#include "data/proxy/connection_auth.h"
#include "data/proxy/context.h"
#include "data/proxy/head_writer.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/members/hop.h"
#include "data/proxy/members/spread.h"
#include "data/proxy/outcome.h"
#include "data/proxy/pool.h"
#include "data/proxy/protocol.h"
#include "data/proxy/relay.h"
#include "data/proxy/restart/accept.h"
#include "data/proxy/restart/cut_off.h"
#include "data/proxy/restart/wait.h"
#include "data/proxy/server_name.h"
#include "data/proxy/slow_handshake.h"
#include "data/proxy/sticky.h"
#include "data/proxy/unreachable.h"

#include <errno.h>

/* How often one request is resent, without using a retry, after HTTP/2 connections refused it. */
enum { STREAM_REFUSALS_MAX = 3 };

_Static_assert(sizeof(struct proxy_request) <= sizeof(((struct http_exchange *)0)->handler_storage),
	"the state of a request fits in the exchange");

static struct http_proxy *proxy_of(const struct http_exchange *x)
{
	return x->conn->http->proxy;
}

/* Gives up the server connection and its slot. With `keep`, the connection returns to the pool. */
static void leave(struct http_exchange *x, bool keep)
{
	struct http_upstream *u = x->proxy->upstream;

	if (u && u->probe)
		unreachable_release(u);
	if (u && keep)
		http_pool_keep(u);
	else if (u && (x->reason == END_VIP_MOVED || x->reason == END_LIMIT_MEMORY ||
			      (x->phase == HTTP_PHASE_TUNNEL && x->reason == END_CLIENT_RESET)))
		http_pool_reset(u);
	else if (u)
		http_pool_close(u);
	x->proxy->upstream = NULL;
	/* An HTTP/2 server's trailers and reset can arrive before its response is discarded. */
	if (x->first_byte_us == 0) {
		http_trailers_drop(&x->conn->loop->buffers, &x->response_trailers);
		x->reset_code = 0;
	}
	outcome_end(x);
	assignment_release(&x->assigned, x->conn->loop);
}

/* Leaves the server and responds with an error. Aborts the exchange instead if the response has already
 * started. */
static enum http_proxy_state give_up(
	struct http_exchange *x, unsigned status, enum end_reason reason, const char *why)
{
	outcome_fail(x, reason);
	leave(x, false);
	if (x->status != 0) {
		x->reason = (uint8_t)reason;
		return HTTP_PROXY_ENDED;
	}
	http_relay_forget_request(x);
	http_exchange_enter(
		x, HTTP_PHASE_LOCAL); /* the error follows any unsent interim responses */
	http_exchange_refuse(x, status, reason, why);
	return HTTP_PROXY_NEXT; /* middleware may hold the response to fetch an error page */
}

void http_proxy_leave(struct http_exchange *x, bool keep)
{
	leave(x, keep);
}

enum http_proxy_state http_proxy_give_up(
	struct http_exchange *x, unsigned status, enum end_reason reason, const char *why)
{
	return give_up(x, status, reason, why);
}

/* --- failed attempts --- */

/* Removes the header of an earlier attempt, whose signature is valid only on that connection. */
static void drop_proxy_header(struct http_exchange *x)
{
	struct proxy_request *p = x->proxy;
	struct proxyproto header;

	if (p->has_proxy_header &&
		proxyproto_parse(http_buffer_held(p->to_server), &header) == PROXYPROTO_DONE)
		http_buffer_take(&x->conn->loop->buffers, &p->to_server, header.consumed);
	p->has_proxy_header = false;
}

static bool may_resend(const struct http_exchange *x, unsigned deliveries)
{
	return http_hop_may_resend(x, deliveries, proxy_backend(x)->retries);
}

/* Handles a request that no local server has taken. Another member serves it if one can. Otherwise it
 * waits for a restart, or the client gets `status`, or with 0 the servers are tried again after a pause. */
static enum http_proxy_state unserved(
	struct http_exchange *x, unsigned status, enum end_reason reason)
{
	if (x->deliveries > 0 && !may_resend(x, x->deliveries))
		return give_up(x, status ? status : 502, reason, NULL);
	/* A forwarded request is never forwarded again. It returns to its sender, which tries the
	 * rest. After a cut-off, it first finds out whether the server still runs, or it could come back. */
	if (http_hop_may_decline(x) &&
		(status != 0 || x->proxy->cut_off_sent_at.us == 0 || cut_off_has_restarted(x))) {
		leave(x, false);
		http_relay_forget_request(x);
		http_hop_decline(x, reason);
		return HTTP_PROXY_NEXT;
	}
	drop_proxy_header(x);
	if (x->received && hop_take_over(x, status, reason))
		return HTTP_PROXY_NEXT;
	if (restart_may_wait(x))
		return restart_wait(x);
	if (status != 0)
		return give_up(x, status, reason, NULL);
	http_exchange_enter(x, HTTP_PHASE_BACKOFF);
	return HTTP_PROXY_WAIT;
}

enum http_proxy_state http_proxy_choose_again(struct http_exchange *x)
{
	leave(x, false);
	http_exchange_enter(x, HTTP_PHASE_CHOOSE);
	return HTTP_PROXY_NEXT;
}

/* Retries the request on another server, or responds with the error for `reason`. */
static enum http_proxy_state server_failed(
	struct http_exchange *x, int error, enum end_reason reason)
{
	unsigned status = reason == END_CONNECT_TIMEOUT || reason == END_KEEPER_BUSY ? 504 : 502;
	bool retries;

	if (x->proxy->to_status_page)
		return give_up(x, status, reason, NULL);
	if (reason == END_CONNECT_FAILED && proxy_backend(x)->files) {
		status = 503; /* the folder is absent */
		x->folder.error = (uint8_t)error;
	}
	dispatch_fail(&x->proxy->dispatch, error);
	x->deliveries += reason == END_SERVER_RESET;
	retries = dispatch_can_retry(&x->proxy->dispatch, proxy_backend(x)) &&
		  may_resend(x, x->deliveries);
	/* `error` is 0 if retry_on has discarded a response, and that has already charged the
	 * budget. */
	if (reason == END_SERVER_RESET && error != 0 && !http2_upstream_refused(x->proxy->upstream))
		retries = dispatch_budget_retry(&x->proxy->dispatch, DISPATCH_CLOSED, retries);
	if (!retries) {
		/* If health checks mark every server down, the failure only confirms that. */
		if (loop_snapshot(x->conn->loop)->backends[x->assigned.backend].failing_open)
			status = 503;
		return unserved(x, status, reason);
	}
	x->assigned.retries++;
	return http_proxy_choose_again(x);
}

enum http_proxy_state http_proxy_connect_failed(struct http_exchange *x, int error)
{
	x->restart.state = tls_is_error(error) ? HTTP_RESTART_TRYING : HTTP_RESTART_REFUSED;
	x->has_unknown_host = server_name_is_unknown(x, error);
	cut_off_note_connect(x, error);
	if (x->assigned.holds_slot && !x->has_unknown_host && error != ECOMM)
		counter_add(
			&x->conn->loop->counters->servers[x->assigned.server_id].connect_errors, 1);
	if (server_name_may_cause(x, error))
		return server_failed(x, 0, dispatch_failure_reason(error));
	x->proxy->has_failed_connect = true;
	x->proxy->has_timed_out |= error == ETIMEDOUT || error == ECOMM;
	/* The clients that leave a slow handshake must not take the server down for those that stay. */
	if (error == ETIMEDOUT && slow_handshake_keeps_others(x))
		return server_failed(x, 0, END_CONNECT_TIMEOUT);
	return server_failed(x, error, dispatch_failure_reason(error));
}

/* --- connecting --- */

/* Returns the current settings of the backend that has just supplied a server. A connection follows these,
 * like its address and TLS, even if the request began under an earlier configuration. */
static const struct config_backend *current_backend(const struct http_exchange *x)
{
	return loop_snapshot(x->conn->loop)->backends[x->assigned.backend].conf;
}

/* Tests whether other clients may use the server connection. A connection that sent a PROXY header
 * belongs to one client. */
static bool may_share(const struct http_exchange *x)
{
	return current_backend(x)->proxy_protocol == PROXY_OFF;
}

static struct span proxy_header(struct http_exchange *x, uint8_t header[PROXYPROTO_WRITE_MAX])
{
	struct http_conn *c = x->conn;
	const struct proxyproto_tlvs tlvs = {0};

	if (may_share(x))
		return span_of(NULL, 0);
	if (c->local.family == AF_UNSPEC)
		link_local(&c->link, &c->local);
	return span_of(header, proxy_header_write(header, current_backend(x)->proxy_protocol,
				       &c->client, &c->local, &tlvs));
}

/* Opens a new connection or an HTTP/2 stream. Returns 0 or a positive errno. */
static int connect_to(struct http_exchange *x, const struct endpoint *to)
{
	struct proxy_request *p = x->proxy;
	uint32_t server = x->assigned.server_id;
	struct buffers *pool = &x->conn->loop->buffers;
	uint8_t buffer[PROXYPROTO_WRITE_MAX], copy[PROXYPROTO_SIGNED_MAX];
	struct span header = proxy_header(x, buffer);
	int error;

	if (p->is_http2) {
		p->upstream = http2_upstream_join(proxy_of(x), server, to, header, x, &error);
		return p->upstream ? 0 : error;
	}
	if (!to->tls && header.n > 0 &&
		!http_buffer_reserve(pool, &p->to_server, header.n + PROXYPROTO_SIGNATURE_BYTES))
		return ENOMEM;
	p->upstream = http_pool_connect(proxy_of(x), server, to, header, x, &error);
	if (error != 0 || to->tls || header.n == 0)
		return error;
	header = proxy_header_sign(
		loop_snapshot(x->conn->loop), p->upstream->link.watch.fd, &to->addr, header, copy);
	http_buffer_put_first(pool, &p->to_server, header);
	p->has_proxy_header = true;
	return 0;
}

/* Tests whether the request can always be resent if a pooled connection turns out to be closed. If not,
 * the connection is checked before use. A body may exceed the replay buffer. */
static bool can_be_sent_twice(const struct http_exchange *x)
{
	return http_method_is_safe(x->request.method) && x->request.body.kind == HTTP_BODY_NONE;
}

/* Takes a pooled connection to the selected server, or opens one. Returns 0 or a positive errno. */
static int begin_connect(struct http_exchange *x)
{
	struct endpoint to = assignment_endpoint(&x->assigned, x->conn->loop);
	struct proxy_request *p = x->proxy;
	int error;

	p->sent = 0;
	p->send_broken = p->acknowledged = false;
	p->reuse = may_share(x) ? current_backend(x)->reuse : REUSE_NEVER;
	drop_proxy_header(x);
	p->awaits_exit = false;
	p->only_connects = p->needs_restart && !cut_off_has_restarted(x);
	if (p->only_connects) {
		to.tls = NULL;
		p->upstream = http_pool_connect(
			proxy_of(x), x->assigned.server_id, &to, span_of(NULL, 0), x, &error);
		return error;
	}
	if (to.tls && to.tls->follows_host)
		server_name_follow_host(x, &to);
	/* A request that failed on a pooled connection is sent on a new one. */
	if (p->reuse != REUSE_NEVER && !p->is_http2 && p->refusals == 0)
		p->upstream = http_pool_take(
			proxy_of(x), x->assigned.server_id, &to, !can_be_sent_twice(x), x);
	if (p->upstream)
		return 0;
	error = connect_to(x, &to);
	if (!errno_is_shortage(error) || error == ECOMM) /* a busy keeper needs no descriptors */
		return error;
	http_pool_drop(proxy_of(x), UINT32_MAX);
	http2_upstream_drop_idle(proxy_of(x));
	return connect_to(x, &to);
}

static enum http_proxy_state connect_to_status_page(struct http_exchange *x)
{
	const struct endpoint to = {
		.addr = http_exchange_generation(x)->config->status.http_binds[0]};
	int error;

	http_exchange_enter(x, HTTP_PHASE_EXCHANGE);
	x->proxy->upstream =
		http_pool_connect(proxy_of(x), UINT32_MAX, &to, span_of(NULL, 0), x, &error);
	return error == 0 ? HTTP_PROXY_NEXT : give_up(x, 503, END_CONNECT_FAILED, NULL);
}

/* --- selecting a server --- */

/* Queues the request. abort_on_close gives a queued request no grace period, because a full server
 * should not work for a client that has probably left. */
static enum http_proxy_state wait_in_queue(struct http_exchange *x)
{
	if (x->protocol->is_gone(x) && http_exchange_listener(x)->abort_on_close) {
		dispatch_dequeue(&x->proxy->dispatch);
		x->reason = END_CLIENT_CLOSED;
		return HTTP_PROXY_ENDED;
	}
	if (x->protocol->is_gone(x))
		dispatch_note_close(&x->proxy->dispatch);
	if (!x->proxy->dispatch.is_queued)
		x->review_at = mono_add_ms(x->active, HTTP_STALL_MS);
	if (dispatch_enqueue(&x->proxy->dispatch, proxy_backend(x), &x->client))
		return HTTP_PROXY_WAIT;
	return give_up(x, 503, END_QUEUE_FULL, NULL);
}

static enum http_proxy_state attempt(struct http_exchange *x)
{
	int error = begin_connect(x);

	if (!dispatch_commit(&x->proxy->dispatch, error))
		return wait_in_queue(x);
	http_exchange_enter(x, HTTP_PHASE_EXCHANGE);
	x->proxy->has_claimed_slot = false;
	x->restart.state = HTTP_RESTART_TRYING;
	if (error != 0)
		return http_proxy_connect_failed(x, error);
	if (x->proxy->only_connects)
		return HTTP_PROXY_NEXT;
	outcome_begin(x);
	/* Restarts in quick succession would otherwise use up the retries of a GET. */
	accept_wait_begin(x->proxy->upstream,
		x->restart.is_enabled && (!can_be_sent_twice(x) || x->deliveries > 0));
	if (x->proxy->upstream->connected)
		http_account_server_reused(x);
	return HTTP_PROXY_NEXT;
}

/* Tests whether a forwarded request would only reach a server that fails its visitors. */
static bool has_only_dead_servers(const struct http_exchange *x)
{
	const struct snapshot_backend *b =
		&loop_snapshot(x->conn->loop)->backends[x->assigned.backend];
	const struct balancer_state *ch = &x->proxy->dispatch.choice;

	return outlier_leaves(&b->ejection.leavers, ch->host_id) &&
	       !(ch->has_preferred && snapshot_keeps_cookie(b, ch->preferred, ch->host_id));
}

/* Tests whether a reload has replaced the backend's servers with a folder, or the reverse. The request's head
 * is already written, and suits only the earlier kind. */
static bool has_changed_kind(const struct http_exchange *x)
{
	const struct config_backend *now = current_backend(x), *then = proxy_backend(x);

	return now != then && now && then && !now->files != !then->files;
}

static bool was_only_cut_off(const struct http_exchange *x)
{
	return x->proxy->cut_off_sent_at.us != 0 && !x->proxy->has_failed_connect;
}

static enum http_proxy_state choose(struct http_exchange *x)
{
	if (x->restart.is_enabled && restart_is_outdated(x)) {
		drop_proxy_header(x);
		return restart_route_again(x);
	}
	if ((x->restart.is_enabled && restart_is_pending(x)) || has_changed_kind(x)) {
		dispatch_dequeue(&x->proxy->dispatch);
		return unserved(x, 503, END_NO_SERVER);
	}
	if (http_hop_may_decline(x) && !x->proxy->dispatch.is_queued && has_only_dead_servers(x))
		return unserved(x, 503, END_NO_SERVER);
	switch (dispatch_select(&x->proxy->dispatch, &x->client)) {
	case UPSTREAM_CHOSEN:
		return attempt(x);
	case UPSTREAM_FULL:
		return wait_in_queue(x);
	case UPSTREAM_TRIED_ALL:
		return unserved(x, 0, was_only_cut_off(x) ? END_SERVER_RESET : END_CONNECT_FAILED);
	case UPSTREAM_NONE:
	case UPSTREAM_GONE:
		break;
	}
	return unserved(x, 503, END_NO_SERVER);
}

/* --- relaying --- */

static bool keeps_trailer(struct http_flow *f, struct span name)
{
	return head_writer_keeps_trailer(container_of(f, struct http_exchange, request_body), name);
}

/* Sets the protocol to the server, and the framing of the request body for it. */
static inline void set_protocol(struct http_exchange *x, bool is_http2)
{
	struct http_body body = x->request.body;

	x->proxy->is_http2 = is_http2;
	x->proxy->asked_upgrade = x->request.upgrade.n > 0 && !is_http2;
	if (is_http2 && x->has_open_body) /* trailers may follow, even if the length is known */
		body.kind = HTTP_BODY_CLOSE;
	http_flow_begin(&x->request_body, body,
		!is_http2 && (body.kind == HTTP_BODY_CHUNKED || body.kind == HTTP_BODY_CLOSE));
	x->request_body.apart = is_http2;
	x->request_body.keeps = keeps_trailer;
}

/* Handles a gRPC request to a server without HTTP/2. Any client can send one, so it must not count
 * against the server's health. The body's framing can change only before the body is read. */
static enum http_proxy_state fall_back_to_http1(struct http_exchange *x)
{
	const struct proxy_request *p = x->proxy;

	if (!p->replayable || http_buffer_held(p->to_server).n != p->head_bytes ||
		x->request_trailers.lines)
		return give_up(x, 502, END_SERVER_TLS, NULL);
	set_protocol(x, false);
	return http_proxy_choose_again(x);
}

/* Handles a server that closed before the first response byte. Retries only if the server cannot have
 * processed the request, or if the method is idempotent. After a cut-off, it must also be safe. */
static enum http_proxy_state handle_no_response(struct http_exchange *x, int error)
{
	bool was_refused =
		http2_upstream_refused(x->proxy->upstream) || error == HTTP_ERROR_MISREAD;
	bool was_reused = x->proxy->upstream->reused || was_refused;
	bool was_cut_off = !x->proxy->to_status_page && cut_off_has_happened(x, error);
	bool only_reads = http_method_is_safe(x->request.method);
	bool safe = x->proxy->replayable &&
		    (was_refused || only_reads ||
			    (!was_cut_off && http_method_is_idempotent(x->request.method)));

	/* These retries are not counted against `retries`, so they need a limit of their own. */
	was_reused =
		was_reused &&
		x->proxy->refusals++ < (x->proxy->upstream->is_stream ? STREAM_REFUSALS_MAX : 1);
	if (!was_reused || !safe || was_cut_off) /* otherwise a new connection tells more */
		restart_report_close(x, error);
	if (error == TLS_ERROR_ALPN && x->proxy->is_http2 && proxy_backend(x)->picks_protocol)
		return fall_back_to_http1(x);
	/* A server that rejects the client certificate has not read the request. */
	if (!x->proxy->upstream->connected || (tls_is_error(error) && x->proxy->replayable))
		return http_proxy_connect_failed(x, error);
	if (tls_is_error(error)) {
		if (!server_name_may_cause(x, error))
			connector_report_failure(
				proxy_of(x)->dispatcher->connector, x->assigned.server_id, error);
		return give_up(x, 502, END_SERVER_TLS, NULL);
	}
	if (!safe)
		return give_up(x, 502, END_SERVER_RESET, NULL);
	/* A pooled connection also ends when the server dies with the request. With retries = 0, only a
	 * request that changes nothing gets a new connection, and only on this node. */
	if (was_reused && !was_refused && !x->proxy->to_status_page && !may_resend(x, 1)) {
		x->deliveries++;
		if (!only_reads)
			return give_up(x, 502, END_SERVER_RESET, NULL);
	}
	if (was_cut_off)
		x->proxy->cut_off_sent_at = x->active;
	if (was_cut_off && was_reused) /* leaves the server, but uses no retry */
		dispatch_fail(&x->proxy->dispatch, 0);
	if (was_reused) /* the connection was idle for too long, which is not the server's fault */
		return http_proxy_choose_again(x);
	outcome_fail(x, END_SERVER_RESET);
	return server_failed(x, ECONNRESET, END_SERVER_RESET);
}

/* Ends a delivered response. Pools the server connection only if the whole request was sent too. */
static enum http_proxy_state finish(struct http_exchange *x)
{
	bool whole = x->request_body.done && proxy_unsent(x).n == 0;

	if (!whole)
		x->closes = true;
	leave(x, whole && x->proxy->response_keeps_alive && x->proxy->reuse != REUSE_NEVER);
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
		return x->proxy->is_hop ? hop_failed(x, x->proxy->error)
					: handle_no_response(x, x->proxy->error);
	case HTTP_RELAY_RETRY:
		return server_failed(x, 0, END_SERVER_RESET);
	case HTTP_RELAY_CLIENT_GONE:
		x->reason = x->proxy->error ? END_CLIENT_RESET : END_CLIENT_CLOSED;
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
			http_exchange_enter(x, HTTP_PHASE_LOCAL);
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
		if (assignment_has_backend(&x->assigned))
			return choose(x);
		if (x->spread.to && !x->spread.is_sent)
			return spread_send(x);
		return x->proxy->is_hop ? hop_connect(x) : connect_to_status_page(x);
	case HTTP_PHASE_RESTART:
		return restart_step(x);
	case HTTP_PHASE_SUSPENDED:
	case HTTP_PHASE_BACKOFF:
		return HTTP_PROXY_WAIT;
	case HTTP_PHASE_EXCHANGE:
	case HTTP_PHASE_TUNNEL:
		return x->proxy->only_connects ? cut_off_await_connect(x) : exchange(x);
	case HTTP_PHASE_LOCAL:
		break;
	}
	return HTTP_PROXY_LOCAL;
}

/* Starts the grace period of abort_on_close. An HTTP/2 connection is always read, so it needs no
 * such check. A tunnel forwards the close. */
static void note_client_close(struct http_exchange *x)
{
	struct http_conn *c = x->conn;

	if (x->protocol->is_http1 && x->phase != HTTP_PHASE_TUNNEL && c->closed_at.us == 0 &&
		link_peer_has_closed(&c->link))
		c->closed_at = loop_now(c->loop);
}

enum http_proxy_state http_proxy_run(struct http_exchange *x)
{
	enum http_proxy_state state;

	do
		state = step(x);
	while (state == HTTP_PROXY_NEXT);
	if (state == HTTP_PROXY_WAIT) {
		note_client_close(x);
		/* A restart could end within the grace period, and deliver the request. */
		if (x->conn->closed_at.us && hop_is_waiting(x) &&
			http_exchange_listener(x)->abort_on_close) {
			x->reason = END_CLIENT_CLOSED;
			return HTTP_PROXY_ENDED;
		}
		http_exchange_arm_timer(x);
	}
	return state;
}

bool http_proxy_has_server(const struct http_exchange *x)
{
	return x->proxy && x->proxy->upstream;
}

bool http_proxy_lose_server(struct http_exchange *x, enum end_reason reason)
{
	const struct proxy_request *p = x->proxy;

	if (x->phase != HTTP_PHASE_EXCHANGE)
		return false;
	if (!p->upstream->connected || accept_wait_is_holding(p->upstream)) {
		dispatch_fail(&x->proxy->dispatch, ECONNRESET);
		http_proxy_choose_again(x);
	} else if (reason == END_SERVER_RESET && x->status == 0 && p->replayable &&
		   p->interim_bytes == 0 && !p->binds_upstream && can_be_sent_twice(x)) {
		http_head_begin(&x->head, HTTP_RESPONSE);
		server_failed(x, 0, END_SERVER_RESET);
	} else if (x->status == 0 && !http_method_is_safe(x->request.method)) {
		/* curl and browsers repeat any request if a reused connection just closes. */
		x->closes = true;
		give_up(x, 502, reason, NULL);
	} else {
		return false;
	}
	x->protocol->wake(x);
	return true;
}

/* --- setup and teardown --- */

void http_proxy_release(struct http_exchange *x)
{
	dispatch_dequeue(&x->proxy->dispatch);
	leave(x, false);
	http_buffer_drop(&x->conn->loop->buffers, &x->proxy->to_server);
	if (x->restart.body)
		http_buffer_drop(&x->conn->loop->buffers, &x->restart.body);
	if (x->hop)
		hop_release(x);
}

static void on_resume(struct dispatch *d)
{
	struct http_exchange *x = container_of(d->assigned, struct http_exchange, assigned);

	x->protocol->drive(x);
}

void http_proxy_attach(struct http_exchange *x, bool is_h2c)
{
	x->handler = &http_proxy_handler;
	x->proxy = (void *)x->handler_storage;
	*x->proxy = (struct proxy_request){
		.dispatch = {.dispatcher = proxy_of(x)->dispatcher,
			.assigned = &x->assigned,
			.resume = on_resume},
		.reuse = REUSE_NEVER,
		.replayable = true,
	};
	set_protocol(x, is_h2c);
	http_exchange_enter(x, HTTP_PHASE_CHOOSE);
}

/* Makes the proxy the exchange's handler, and writes the request head for the server. */
static bool attach(struct http_exchange *x, struct span bytes, bool is_h2c)
{
	http_proxy_attach(x, is_h2c);
	x->proxy->is_grpc = is_h2c && proxy_is_grpc(x, bytes);
	if (!head_writer_put_request(x, bytes))
		return false;
	x->proxy->head_bytes = x->proxy->to_server->end;
	return true;
}

/* A CDN that is not listed in trusted_proxies still names its visitor. */
static bool is_from_proxy(const struct http_exchange *x, struct span bytes)
{
	for (unsigned i = 0; i < x->head.n_fields; i++)
		if (http_field_is_forwarding(http_part(bytes, x->head.fields[i].name)))
			return true;
	return x->conn->hop || http_origin_is_trusted(x) ||
	       http_head_has_named(&x->head, bytes, "via");
}

bool http_proxy_begin(struct http_exchange *x, struct span bytes)
{
	bool ok = attach(x, bytes, proxy_uses_http2(x, proxy_backend(x), bytes));

	x->proxy->dispatch.choice.is_request = true;
	x->proxy->is_from_proxy = x->request.body.kind != HTTP_BODY_NONE && is_from_proxy(x, bytes);
	outcome_note_page(x, bytes);
	http_account_backend_opened(x);
	http_sticky_read(x, bytes);
	connection_auth_request(x, bytes);
	return ok;
}

bool http_proxy_handle(struct http_exchange *x, const struct config_route *route, struct span bytes)
{
	bool to_status_page = config_route_is_status_page(route);
	const struct config_template *template =
		to_status_page ? NULL : config_hash_key(route, proxy_backend(x));
	uint64_t key = template ? x->conn->http->hash_key(x, bytes, template) : 0;
	bool ok;

	if (to_status_page)
		ok = attach(x, bytes, false) && !x->restart.body;
	else if (config_route_lacks_container(route) || x->restart.is_enabled || x->restart.body ||
		 proxy_backend(x)->restart_wait_ms > 0)
		ok = restart_begin(x, route, bytes);
	else
		ok = http_proxy_begin(x, bytes);
	x->proxy->to_status_page = to_status_page;
	x->proxy->dispatch.choice.balance = route->balance;
	if (key)
		balancer_set_key(&x->proxy->dispatch.choice, key);
	return ok;
}

const char *http_proxy_phase(const struct http_exchange *x)
{
	switch (x->phase) {
	case HTTP_PHASE_SUSPENDED:
		return http_chain_suspended_by(x)->name;
	case HTTP_PHASE_CHOOSE:
	case HTTP_PHASE_RESTART:
		return "queue";
	case HTTP_PHASE_BACKOFF:
		return "retry";
	case HTTP_PHASE_EXCHANGE:
		return http_proxy_has_server(x) && x->proxy->upstream->connected ? "exchange"
										 : "connect";
	case HTTP_PHASE_TUNNEL:
		return "tunnel";
	case HTTP_PHASE_LOCAL:
		break;
	}
	return "answer";
}
