#include "data/proxy/restart/wait.h"

#include "config/middleware/type.h"
#include "data/http/account.h"
#include "data/http/chain.h"
#include "data/http/maintenance.h"
#include "data/http/respond.h"
#include "data/proxy/attempt.h"
#include "data/proxy/context.h"
#include "data/proxy/members/hop.h"
#include "data/proxy/pool.h"
#include "data/proxy/relay.h"
#include "runtime/forwarding/choice.h"
#include "tls/client_error.h"

#include <errno.h>

enum {
	/* A request tries again after this time if the control thread has not confirmed the outage. */
	UNCONFIRMED_MS = 250,
	/* A request's own limit is a fallback, so the outage expires first. */
	LIMIT_MARGIN_MS = 1000,
	CLOSE_REPORT_GAP_MS = 20, /* per worker and server */
	EXTRA_PAUSES_MAX = 40,	  /* of 50 ms, per request */
};

static const struct snapshot_backend *backend_of(const struct http_exchange *x)
{
	return &loop_snapshot(x->conn->loop)->backends[x->assigned.backend];
}

static bool has_old_configuration(const struct http_exchange *x)
{
	return x->pin != x->conn->loop->pins.newest;
}

static struct mono limit_of(const struct http_exchange *x)
{
	if (x->restart.since.us == 0)
		return MONO_NEVER;
	return mono_add_ms(x->restart.since, proxy_backend(x)->restart_wait_ms + LIMIT_MARGIN_MS);
}

static bool has_time(const struct http_exchange *x)
{
	return !mono_reached(loop_now(x->conn->loop), limit_of(x));
}

static bool can_route_again(const struct http_exchange *x)
{
	return x->restart.is_enabled && x->received && x->proxy->replayable;
}

/* --- a close without a response --- */

void restart_report_close(const struct http_exchange *x, int error)
{
	struct loop *loop = x->conn->loop;
	bool has_closed = x->proxy->upstream->connected || error == ECONNRESET || error == EPIPE ||
			  error == TLS_ERROR_CLOSED;
	struct worker_event *event;
	struct mono *next;

	if (!x->restart.is_enabled || !x->assigned.holds_slot || !has_closed)
		return;
	x->proxy->doubts_ended = backend_of(x)->doubts_ended;
	next = &loop->counters->outcomes[x->assigned.server_id].next_close_report;
	if (!mono_reached(loop_now(loop), *next))
		return;
	*next = mono_add_ms(loop_now(loop), CLOSE_REPORT_GAP_MS);
	event = worker_event_new(WORKER_EVENT_SERVER_CLOSED, loop->index);
	if (event)
		event->server = x->assigned.server_id;
	loop_send_event(loop, event);
}

bool restart_extends_pause(struct http_exchange *x)
{
	if (!x->restart.is_enabled || !backend_of(x)->is_in_doubt ||
		backend_of(x)->doubts_ended != x->proxy->doubts_ended ||
		x->proxy->extra_pauses == EXTRA_PAUSES_MAX)
		return false;
	x->proxy->extra_pauses++;
	return true;
}

/* --- whether a request waits --- */

static bool has_cookie_of_drained_server(const struct http_exchange *x)
{
	const struct balancer_state *ch = &x->proxy->dispatch.choice;
	const struct snapshot_backend *b = backend_of(x);

	for (size_t i = b->backups_end; ch->has_preferred && i < b->n_servers; i++)
		if (snapshot_server_has_hash(&b->servers[i], ch->preferred))
			return ch->n_tried == 0;
	return false;
}

bool restart_is_pending(const struct http_exchange *x)
{
	return backend_of(x)->restart == RESTART_WAITING && !has_cookie_of_drained_server(x);
}

bool restart_is_outdated(const struct http_exchange *x)
{
	return has_old_configuration(x) && (x->restart.since.us || x->proxy->has_failed_connect);
}

bool restart_may_wait(const struct http_exchange *x)
{
	if (!can_route_again(x) || proxy_backend(x)->restart_wait_ms == 0 || !has_time(x))
		return false;
	return backend_of(x)->restart == RESTART_WAITING ||
	       (backend_of(x)->restart == RESTART_NONE && x->restart.state == HTTP_RESTART_REFUSED);
}

/* --- the end of the wait --- */

/* Tests whether x->route leads to the backend for which the request waits, and to no usable one. */
static bool route_awaits_backend(const struct http_exchange *x)
{
	const struct generation *g = http_exchange_generation(x);
	const struct config_route *r;

	if (x->route < 0)
		return false;
	r = &http_exchange_listener(x)->routes[x->route];
	if (config_route_lacks_container(r))
		return generation_backend_slot(g, (int)r->awaited_backend - 1) ==
		       x->assigned.backend;
	if (r->split && forwarding_route_is_usable(loop_snapshot(x->conn->loop), g, r))
		return false;
	for (size_t i = 0; i < config_route_n_backends(r); i++)
		if (generation_backend_slot(g, config_route_backend(r, i)) == x->assigned.backend)
			return true;
	return false;
}

/* Leaves the queue and routes the request. With a `failure`, it gets 503 through the route's
 * middleware, which has the error pages and the response headers. */
static enum http_proxy_state end_wait(struct http_exchange *x, enum end_reason failure)
{
	if (x->phase == HTTP_PHASE_RESTART)
		x->restart.waited_ms +=
			(uint32_t)(mono_diff_us(x->restart.queued_at, loop_now(x->conn->loop)) /
				   1000);
	dispatch_dequeue(&x->proxy->dispatch);
	x->handler = &http_proxy_handler;
	x->restart.is_session_counted = true;
	x->restart.state = failure == END_NONE ? HTTP_RESTART_TRYING : HTTP_RESTART_FAILED;
	if (failure != END_NONE)
		x->reason = (uint8_t)failure;
	if (!proxy_backend(x))
		http_account_backend_left(x);
	http_exchange_begin_again(x);
	return HTTP_PROXY_NEXT;
}

static enum http_proxy_state review(struct http_exchange *x)
{
	const struct snapshot_backend *b = backend_of(x);

	/* After the expiry, a wider route takes new requests. This one was not meant for it. */
	if (!http_exchange_renew_route(x) || (b->restart == RESTART_EXPIRED && b->n_servers == 0))
		return end_wait(x, END_NO_SERVER);
	if (b->restart == RESTART_WAITING && route_awaits_backend(x) && has_time(x) &&
		!hop_has_usable_member(x))
		return HTTP_PROXY_WAIT;
	return end_wait(x, END_NONE);
}

enum http_proxy_state restart_step(struct http_exchange *x)
{
	struct dispatch *d = &x->proxy->dispatch;

	/* Only an HTTP/1 client can close its sending side and still expect a response. */
	if (x->protocol->is_http1
			? link_peer_has_closed(&x->conn->link) &&
				  (http_exchange_listener(x)->abort_on_close || x->conn->hop)
			: x->protocol->is_gone(x)) {
		dispatch_dequeue(d);
		x->reason = END_CLIENT_CLOSED;
		return HTTP_PROXY_ENDED;
	}
	if (!d->is_queued) /* a client of another address has displaced it */
		return end_wait(x, END_QUEUE_FULL);
	if (!d->may_select)
		return HTTP_PROXY_WAIT;
	d->may_select = false;
	x->restart.state = HTTP_RESTART_WAITING;
	return review(x);
}

/* --- the handler of a waiting request --- */

static uint64_t timeout_ms(const struct http_exchange *x)
{
	if (x->restart.state == HTTP_RESTART_UNCONFIRMED)
		return UNCONFIRMED_MS;
	return mono_diff_us(x->active, limit_of(x)) / 1000 + 1;
}

static bool time_out(struct http_exchange *x)
{
	x->proxy->dispatch.may_select = true;
	return true;
}

static const struct http_handler handler = {timeout_ms, time_out, http_proxy_release, NULL};

/* --- the beginning of the wait --- */

void restart_keep_body(struct http_exchange *x)
{
	struct buffers *pool = http_conn_pool(x->conn);
	struct proxy_request *p = x->proxy;

	if (p->to_server && http_exchange_has_read_body(x)) {
		http_buffer_drop(pool, &x->restart.body);
		http_buffer_take(pool, &p->to_server, p->head_bytes);
		x->restart.body = p->to_server;
		p->to_server = NULL;
	}
	http_buffer_drop(pool, &p->to_server);
	p->sent = 0;
}

/* Requests that arrived within a rate limit are released together, and would exceed it then. */
static void note_rate_limits(struct http_exchange *x)
{
	const struct http_chain *chain =
		http_chain_of(http_exchange_generation(x), x->listener, x->route);

	for (size_t i = 0; i < chain->n_steps; i++) {
		const struct config_middleware_type *t =
			config_middleware_types[chain->steps[i].shared_index];

		x->restart.is_rate_counted |= t == &config_rate_limit_type;
		x->restart.is_challenge_passed |= t == &config_challenge_type;
	}
}

static void forget_attempts(struct http_exchange *x)
{
	restart_keep_body(x);
	note_rate_limits(x);
	http_exchange_undo_middleware(x);
	if (x->hop)
		hop_release(x);
	x->assigned.server_id = UINT32_MAX;
	x->assigned.retries = 0; /* x->deliveries still limits how often it is sent */
	x->connect_us = 0;
	x->review_at = MONO_NEVER;
	if (x->restart.since.us == 0)
		x->restart.since = loop_now(x->conn->loop);
}

/* A failed check would make the balancer take the node out of service for all hosts. It learns of the
 * restart from the announcement. */
static enum http_proxy_state pass_check(struct http_exchange *x)
{
	http_relay_forget_request(x);
	http_exchange_enter(x, HTTP_PHASE_LOCAL);
	http_respond_health(x, &(const struct config_respond){0});
	return HTTP_PROXY_NEXT;
}

enum http_proxy_state restart_wait(struct http_exchange *x)
{
	http_proxy_leave(x, false);
	dispatch_dequeue(&x->proxy->dispatch);
	if (x->restart.is_member_check)
		return pass_check(x);
	if (!dispatch_await_restart(&x->proxy->dispatch, proxy_backend(x), &x->client)) {
		x->restart.state = HTTP_RESTART_FAILED;
		return http_proxy_give_up(x, 503, END_QUEUE_FULL, NULL);
	}
	x->restart.state = x->restart.state == HTTP_RESTART_REFUSED ? HTTP_RESTART_UNCONFIRMED
								    : HTTP_RESTART_WAITING;
	forget_attempts(x);
	x->proxy->dispatch.may_select = has_old_configuration(x);
	x->handler = &handler;
	http_exchange_enter(x, HTTP_PHASE_RESTART);
	x->restart.queued_at = x->active;
	return HTTP_PROXY_NEXT;
}

enum http_proxy_state restart_route_again(struct http_exchange *x)
{
	dispatch_dequeue(&x->proxy->dispatch);
	if (!can_route_again(x) || !has_time(x))
		return http_proxy_give_up(x, 503, END_NO_SERVER, NULL);
	forget_attempts(x);
	return end_wait(x, http_exchange_renew_route(x) ? END_NONE : END_NO_SERVER);
}

/* --- the beginning of a request --- */

/* Appends the kept part of the body, and continues its flow. Fails if the new server needs another
 * framing. */
static bool resume_body(struct http_exchange *x, const struct http_flow *flow)
{
	struct span read = http_buffer_held(x->restart.body);

	if (flow->chunks != x->request_body.chunks || flow->apart != x->request_body.apart ||
		!http_buffer_reserve(http_conn_pool(x->conn), &x->proxy->to_server, read.n))
		return false;
	if (read.n > 0)
		http_buffer_put(x->proxy->to_server, read);
	x->request_body = *flow;
	return true;
}

/* Such a route may lack access rules, so its requests never select a server. */
static void begin_away(struct http_exchange *x, const struct http_flow *flow)
{
	http_proxy_attach(x, false);
	http_account_backend_opened(x);
	x->request_body = *flow;
	/* The container may have returned while the middleware ran. */
	if (restart_may_wait(x) || (has_old_configuration(x) && can_route_again(x) && has_time(x)))
		restart_wait(x);
	else
		http_proxy_give_up(x, 503, END_NO_SERVER, NULL);
}

bool restart_begin(struct http_exchange *x, const struct config_route *route, struct span bytes)
{
	struct http_flow flow = x->request_body;

	x->restart.state = HTTP_RESTART_TRYING;
	x->restart.is_member_check = http_is_member_check(x, bytes);
	x->restart.is_enabled = (!x->conn->is_check || x->restart.is_member_check) &&
				!http_has_test_agent(x, bytes) &&
				http_exchange_keep_head(x, span_of(bytes.p, x->head.len));
	if (config_route_lacks_container(route)) {
		begin_away(x, &flow);
		return true;
	}
	return http_proxy_begin(x, bytes) &&
	       (!x->restart.is_enabled || !http_exchange_has_read_body(x) || resume_body(x, &flow));
}
