/* The timer of an exchange: the timeout of each phase, abort_on_close, and stalled clients. */
#include "data/http/chain.h"
#include "data/http/exchange.h"
#include "net/transport.h"

enum {
	CLOSE_GRACE_MS = 750,  /* time without progress after the client has closed */
	STALL_CHECK_MS = 1000, /* how often a stalled exchange looks for waiting clients */
};

const struct config_listener_timeouts *http_exchange_timeouts(const struct http_exchange *x)
{
	const struct config_listener *l = http_exchange_listener(x);

	return x->route >= 0 ? &l->routes[x->route].timeouts : &l->timeouts;
}

enum end_reason http_exchange_silence_reason(const struct http_exchange *x)
{
	return x->phase == HTTP_PHASE_TUNNEL || http_exchange_timeouts(x)->silence_is_idle
		       ? END_IDLE_TIMEOUT
		       : END_SILENCE_TIMEOUT;
}

/* Returns when abort_on_close ends the exchange. A full close and a half-close look the same until
 * the worker sends data, so the server gets a grace period, which restarts with every byte moved. */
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

static struct mono phase_deadline(const struct http_exchange *x)
{
	uint64_t ms;

	if (x->phase == HTTP_PHASE_SUSPENDED)
		ms = MIDDLEWARE_SUSPEND_MS;
	else if (x->phase == HTTP_PHASE_LOCAL) /* HTTP/1 uses the connection's timer instead */
		ms = x->protocol->is_http1 ? 0 : http_exchange_timeouts(x)->silence_ms;
	else
		ms = x->handler->timeout_ms(x);
	return ms > 0 ? mono_add_ms(x->active, ms) : MONO_NEVER;
}

static struct mono stall_deadline(const struct http_exchange *x)
{
	struct mono first = mono_add_ms(x->active, HTTP_STALL_MS);

	if (x->phase == HTTP_PHASE_TUNNEL)
		return MONO_NEVER;
	return first.us > x->next_stall_check.us ? first : x->next_stall_check;
}

void http_exchange_arm_timer(struct http_exchange *x)
{
	struct mono due = phase_deadline(x), aborts = abort_deadline(x), stalls = stall_deadline(x);

	if (aborts.us < due.us)
		due = aborts;
	if (stalls.us < due.us)
		due = stalls;
	due = mono_min(due, x->review_at);
	if (!timer_is_set(&x->timer) || due.us < x->timer.wheel.deadline.us)
		loop_set_timer(x->conn->loop, &x->timer, due);
}

void http_exchange_suspend(struct http_exchange *x)
{
	http_exchange_enter(x, HTTP_PHASE_SUSPENDED);
	http_exchange_arm_timer(x);
}

/* Tests whether a client with a full socket still reads the response. The kernel reports
 * writability only when much of the buffer is free, which can take longer than the timeout. */
static bool client_is_reading(struct http_exchange *x)
{
	const struct config_listener_timeouts *t = http_exchange_timeouts(x);
	bool waits = x->status != 0 && x->conn->link.blocked && (x->out || x->rest.n > 0);

	return waits && http_conn_is_reading(x->conn,
				x->phase == HTTP_PHASE_TUNNEL ? t->tunnel_ms : t->silence_ms);
}

static void time_out(struct http_exchange *x)
{
	if (x->phase == HTTP_PHASE_SUSPENDED) {
		http_chain_cancel(x);
		http_exchange_enter(x, HTTP_PHASE_LOCAL);
		http_exchange_refuse(x, 503, http_chain_suspended_by(x)->timeout_reason, NULL);
	} else if (x->phase == HTTP_PHASE_LOCAL || !x->handler->time_out(x)) {
		x->reason = (uint8_t)http_exchange_silence_reason(x);
		x->protocol->finish(x, (enum end_reason)x->reason);
		return;
	}
	x->protocol->drive(x);
}

/* Offers the exchange's slot at its server, and tests whether a client has claimed one. */
static bool is_slot_claimed(const struct assignment *a, struct loop *loop)
{
	const uint64_t keys[] = {
		contention_server_key(a->server_id), contention_backend_key(a->backend)};

	for (size_t i = 0; i < 2; i++) {
		if (contention_take_demand(
			    &loop->load->contention, keys[i], loop_now(loop), HTTP_CONTENTION_MS))
			return true;
		contention_note(&loop->load->stalls, keys[i], loop_now(loop));
	}
	return false;
}

/* Decides whether a silent exchange must make room for other clients, and plans the next check. */
static bool check_stall(struct http_exchange *x, struct mono now)
{
	const struct link *link = &x->conn->link;
	bool awaits_client = x->phase == HTTP_PHASE_LOCAL ||
			     (x->phase == HTTP_PHASE_EXCHANGE && x->conn->http->awaits_client(x));

	if (!awaits_client || http_exchange_timeouts(x)->silence_ms == 0) {
		x->next_stall_check = mono_add_ms(now, HTTP_STALL_MS);
		return false;
	}
	x->next_stall_check = mono_add_ms(now, STALL_CHECK_MS);
	/* Only the kernel sees a slow client drain a full socket. */
	if (link->blocked && transport_silent_ms(link->watch.fd) < HTTP_STALL_MS)
		return false;
	return (x->assigned.holds_slot && is_slot_claimed(&x->assigned, x->conn->loop)) ||
	       http_conn_is_contended(x->conn, HTTP_CONTENTION_MS) ||
	       (x->chain && http_chain_is_contended(x));
}

static void evict(struct http_exchange *x)
{
	/* After a 408, an HTTP/2 or HTTP/3 connection would keep its slot until timeouts.idle. */
	bool must_close = x->conn->mux && http_conn_is_contended(x->conn, HTTP_CONTENTION_MS);

	if (!must_close && x->phase != HTTP_PHASE_LOCAL && x->conn->http->evict(x))
		x->protocol->drive(x);
	else
		x->protocol->finish(x, END_CLIENT_STALLED);
}

void http_exchange_on_timer(struct timer *t)
{
	struct http_exchange *x = container_of(t, struct http_exchange, timer);
	struct mono now = loop_now(x->conn->loop);

	if (mono_reached(now, abort_deadline(x))) {
		x->protocol->finish(x, END_CLIENT_CLOSED);
		return;
	}
	if (mono_reached(now, phase_deadline(x)) && client_is_reading(x))
		x->active = now;
	if (mono_reached(now, phase_deadline(x)))
		return time_out(x);
	if (mono_reached(now, stall_deadline(x)) && check_stall(x, now))
		return evict(x);
	if (mono_reached(now, x->review_at))
		x->handler->review(x);
	http_exchange_arm_timer(x);
}
