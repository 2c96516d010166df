/* The timeouts of a proxied request, and whose turn it is when the request stalls. */
#include "config/handshake.h"
#include "data/proxy/attempt.h"
#include "data/proxy/context.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/outcome.h"
#include "data/proxy/pool.h"
#include "data/proxy/restart/accept.h"
#include "data/proxy/restart/cut_off.h"
#include "data/proxy/restart/wait.h"
#include "data/proxy/slow_handshake.h"
#include "data/proxy/unreachable.h"

#include <errno.h>

/* The pause before a retry when the servers accept and then close. They run, so waiting rarely helps. */
enum { CLOSED_BACKOFF_MS = 50 };

static void review_attempt(struct http_exchange *x)
{
	bool was_late = x->outcome.gauge == OUTLIER_WAITING;

	outcome_review(x);
	if (!was_late && x->outcome.gauge == OUTLIER_WAITING)
		http_pool_note_late(x->conn->http->proxy, x->assigned.server_id);
	x->review_at = mono_min(x->review_at, unreachable_review(x));
}

/* A queue timeout may be long or off, so a request also claims a slot once it has waited for as long as
 * a client may stall. */
static void review(struct http_exchange *x)
{
	if (x->phase == HTTP_PHASE_EXCHANGE)
		return review_attempt(x);
	x->review_at = MONO_NEVER;
	if (!x->proxy->dispatch.is_queued)
		return;
	x->proxy->has_claimed_slot |= dispatch_claim_slot(&x->proxy->dispatch);
	x->review_at = mono_add_ms(loop_now(x->conn->loop), DISPATCH_CLAIM_MS);
}

/* A restart releases its requests together, so a full server needs time for them. Queued uploads get none
 * if they may fill their connection's window, because they would block the upload that has the slot. */
static bool is_restart_backlog(const struct http_exchange *x)
{
	return x->restart.since.us && !(x->protocol->lacks_window && x->protocol->lacks_window(x));
}

static uint64_t queue_timeout_ms(const struct http_exchange *x)
{
	uint64_t ms = dispatch_queue_ms(proxy_backend(x), http_exchange_timeouts(x)->connect_ms);

	if (ms > 0 && ms < proxy_backend(x)->restart_wait_ms && is_restart_backlog(x))
		ms = proxy_backend(x)->restart_wait_ms;
	return ms > 0 && x->proxy->has_claimed_slot ? ms + DISPATCH_CLAIM_MS : ms;
}

/* Tests whether the client has sent the whole request, or waits for 100 Continue or for accept(). */
static bool awaits_response(const struct http_exchange *x)
{
	return x->status == 0 && (x->request_body.done || x->request.expects_continue ||
					 accept_wait_is_holding(x->proxy->upstream));
}

static bool pauses_after_close(const struct http_exchange *x)
{
	return x->phase == HTTP_PHASE_BACKOFF && x->proxy->error && !x->proxy->has_failed_connect;
}

static uint64_t timeout_ms(const struct http_exchange *x)
{
	const struct config_listener_timeouts *t = http_exchange_timeouts(x);

	if (x->phase == HTTP_PHASE_TUNNEL)
		return t->tunnel_ms;
	if (pauses_after_close(x))
		return CLOSED_BACKOFF_MS;
	if (x->phase == HTTP_PHASE_BACKOFF)
		return dispatch_backoff_ms(t->connect_ms);
	if (x->proxy->dispatch.is_queued)
		return queue_timeout_ms(x);
	if (x->phase == HTTP_PHASE_EXCHANGE && x->proxy->awaits_exit)
		return CUT_OFF_EXIT_MS;
	if (x->phase == HTTP_PHASE_CHOOSE || !x->proxy->upstream->connected)
		return x->phase != HTTP_PHASE_CHOOSE && x->proxy->upstream->handshake_s > 0
			       ? x->proxy->upstream->handshake_s * UINT64_C(1000)
			       : t->connect_ms;
	return awaits_response(x) ? t->response_ms : t->silence_ms;
}

/* Extends a slow handshake to CONFIG_HANDSHAKE_MS, and then second by second. */
static void extend_handshake(struct http_exchange *x)
{
	uint64_t response_ms = http_exchange_timeouts(x)->response_ms;
	struct http_upstream *u = x->proxy->upstream;

	if (u->handshake_s == 0) {
		u->handshake_s = CONFIG_HANDSHAKE_MS / 1000;
	} else if (slow_handshake_should_leave(x)) {
		http2_upstream_timed_out(u);
		http_proxy_connect_failed(x, ETIMEDOUT);
	} else if (response_ms > 0 && timeout_ms(x) >= response_ms) {
		http2_upstream_timed_out(u);
		http_proxy_give_up(x, 504, END_ANSWER_TIMEOUT, NULL);
	} else {
		u->handshake_s++;
	}
}

static void time_out_connect(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;
	const struct link *link = u->is_stream ? http2_upstream_link(u) : &u->link;

	http2_upstream_timed_out(u);
	http_proxy_connect_failed(x, connector_timeout_error(link->awaits_socket));
}

static bool time_out(struct http_exchange *x)
{
	struct proxy_request *p = x->proxy;

	if (x->phase == HTTP_PHASE_TUNNEL)
		return false;
	if (p->dispatch.is_queued && !p->has_claimed_slot && dispatch_claim_slot(&p->dispatch)) {
		p->has_claimed_slot = true;
		x->review_at = MONO_NEVER;
	} else if (x->phase == HTTP_PHASE_CHOOSE) {
		http_proxy_give_up(x, 503, dispatch_time_out(&p->dispatch), NULL);
	} else if (pauses_after_close(x) && restart_extends_pause(x)) {
		http_exchange_enter(x, HTTP_PHASE_BACKOFF);
	} else if (x->phase == HTTP_PHASE_BACKOFF) {
		p->needs_restart = p->cut_off_sent_at.us != 0;
		balancer_forget_tries(&p->dispatch.choice);
		http_proxy_choose_again(x);
	} else if (p->awaits_exit) {
		http_proxy_give_up(x, 502, END_SERVER_RESET, NULL);
	} else if (!p->upstream->connected && slow_handshake_may_extend(x)) {
		extend_handshake(x);
	} else if (!p->upstream->connected) {
		time_out_connect(x);
	} else if (awaits_response(x)) {
		http_proxy_give_up(x, 504, END_ANSWER_TIMEOUT, NULL);
	} else {
		/* With unsent bytes, it is the server that has stopped reading the request. */
		return http_proxy_give_up(x, proxy_unsent(x).n > 0 ? 504 : 408,
			       http_exchange_silence_reason(x), NULL) != HTTP_PROXY_ENDED;
	}
	return true;
}

bool http_proxy_awaits_client(const struct http_exchange *x)
{
	const struct proxy_request *p = x->proxy;

	/* A gRPC stream pauses at will. A forwarded request that looks like one is left to the
	 * member that serves it. */
	if (p->is_grpc || (p->is_hop && x->request.wants_trailers && !x->request.has_length &&
				  x->request.method == HTTP_POST))
		return false;
	if (x->out)
		return true;
	if (x->request_body.done || x->request.expects_continue)
		return false;
	/* It is the server or the member that delays the body, not the client. */
	if (proxy_unsent(x).n > 0 || p->holds_body || p->send_broken ||
		(x->protocol->lacks_window && x->protocol->lacks_window(x)))
		return false;
	/* A body without a length beside a running response is a stream in both directions. */
	return x->status == 0 || x->request.has_length || http_exchange_response_done(x);
}

bool http_proxy_evict(struct http_exchange *x)
{
	return http_proxy_give_up(x, 408, END_CLIENT_STALLED, NULL) != HTTP_PROXY_ENDED;
}

const struct http_handler http_proxy_handler = {timeout_ms, time_out, http_proxy_release, review};
