#include "data/frontend/frontend.h"

#include "base/bug.h"
#include "data/frontend/internal.h"
#include "data/http/account.h"
#include "data/http/exchange.h"
#include "data/http1/http1.h"
#include "data/http2/http2.h"
#include "data/http3/http3.h"
#include "data/proxy/pool.h"
#include "data/proxy/proxy.h"
#include "runtime/message.h"

#include <errno.h>
#include <stdlib.h>

enum {
	LINGER_READS = 16,	     /* reads of discarded input per loop iteration */
	REQUESTS_PER_ITERATION = 32, /* per client, so that other clients get to run */
};

static void on_client(struct watch *w, unsigned edges)
{
	struct http_conn *c = container_of(w, struct http_conn, link.watch);

	link_note(&c->link, edges);
	frontend_drive(c);
}

/* --- accepting --- */

static struct http_conn *take_conn(struct http *h)
{
	struct http_conn *c;

	if (list_is_empty(&h->free)) {
		c = malloc(sizeof(*c));
		if (!c)
			return NULL;
	} else {
		c = container_of(h->free.next, struct http_conn, open);
		list_del(&c->open);
	}
	*c = (struct http_conn){.loop = h->loop, .http = h};
	list_init(&c->open);
	list_init(&c->scheduled);
	list_init(&c->idle_upstreams);
	list_init(&c->h2c_upstreams);
	list_add_tail(&h->conns, &c->open);
	h->open++;
	return c;
}

static void on_timer(struct timer *t);

void frontend_accept(struct http *h, struct listener *l, int fd, const struct addr *client)
{
	struct loop *loop = l->loop;
	bool proxied = addr_in_any(client, l->conf->accept_proxy, l->conf->n_accept_proxy);
	enum end_reason refused = END_REASONS;
	bool counted = false;
	struct http_conn *c;

	if (!proxied)
		refused = admission_enter(loop, l->slot, client, &counted);
	c = refused == END_REASONS ? take_conn(h) : NULL;
	if (!c) {
		admission_refuse(
			l, fd, client, refused == END_REASONS ? END_NO_MEMORY : refused, counted);
		return;
	}
	link_init(&c->link, fd, on_client);
	c->link.readable = true; /* deferred accept: see LISTENER_FD_DEFER_S */
	timer_init(&c->timer, on_timer);
	c->listener = l->slot;
	c->pin = pins_add(&loop->pins, l->pin);
	c->client = *client;
	c->started = loop_now(loop);
	c->sequence = ++loop->sequence;
	c->counts_source = counted;
	c->step = proxied ? HTTP_STEP_PROXY : handshake_first_step(c);
	counter_add(&l->counters->opened, 1);
	if (l->conf->tls)
		counter_add(&l->counters->secured, 1);
	http_conn_set_deadline(c, l->conf->timeouts.request_ms);
	frontend_drive(c);
}

/* --- HTTP/2 --- */

/* Tests whether the client has closed its socket. After only a GOAWAY it still reads. */
static bool http2_client_is_gone(const struct http_conn *c)
{
	return c->reason == END_CLIENT_RESET ||
	       (c->reason == END_CLIENT_CLOSED && (c->link.ended || c->link.failed));
}

static enum http_step step_http2(struct http_conn *c)
{
	switch (http2_run(c)) {
	case HTTP2_WAIT:
		return http_conn_wait(c, c->link.blocked);
	case HTTP2_YIELD:
		http_conn_schedule(c);
		return HTTP_STEP_WAIT;
	case HTTP2_OVER:
		break;
	}
	if (http2_client_is_gone(c))
		return http_conn_finish(c, (enum end_reason)c->reason);
	http2_end(c, (enum end_reason)c->reason);
	return http_conn_linger(c);
}

/* --- lingering: closing with unread input sends a reset, which can destroy the response --- */

/* Tests whether lingering may continue. After HTTP_LINGER_MAX_MS the client must still be
 * reading. */
static bool may_linger(struct http_conn *c)
{
	return !mono_reached(loop_now(c->loop), c->linger_ends) ||
	       (c->linger_ends.us > 0 && http_conn_is_reading(c, HTTP_LINGER_MS));
}

/* Discards input until the client closes. Many clients send their whole body before they read the
 * response. */
static enum http_step step_linger(struct http_conn *c)
{
	bool may = may_linger(c);

	http_buffer_drop(http_conn_pool(c), &c->in);
	for (unsigned n = 0; c->link.readable && n < LINGER_READS; n++) {
		ssize_t got = link_recv(&c->link, c->loop->scratch, LOOP_SCRATCH_BYTES);

		if (got == -EAGAIN) /* still readable if TLS has to send first */
			return http_conn_wait(c, false);
		if (got <= 0)
			return http_conn_finish(c, (enum end_reason)c->reason);
		http_account_read(c, (size_t)got);
		if (may)
			http_conn_set_deadline(c, HTTP_LINGER_MS);
	}
	if (!c->link.readable)
		return http_conn_wait(c, false);
	if (!may)
		return http_conn_finish(c, (enum end_reason)c->reason);
	http_conn_schedule(c);
	return HTTP_STEP_WAIT;
}

/* --- closing --- */

/* Tests for a truncated HTTP/1.0 response. It needs a TCP reset, because the client would take a
 * normal close for the end of the body. */
static bool is_cut_short(const struct http_exchange *x)
{
	return x->request.minor == 0 && x->status != 0 &&
	       (x->out || !http_exchange_response_done(x));
}

void frontend_finish(struct http_conn *c, enum end_reason reason)
{
	struct loop *loop = c->loop;
	bool cut_short = c->exchange && is_cut_short(c->exchange);

	if (http_conn_is_http3(c)) {
		http3_finish(c, reason);
		return;
	}
	if (c->exchange) {
		if (c->exchange->reason == END_ANSWERED)
			c->exchange->reason = (uint8_t)reason;
		c->requests++; /* an incomplete request is logged too */
		http1_end(c);
	}
	http2_end(c, reason);
	http_pool_drop_client(c);
	http_account_close(c, reason);
	if (cut_short || reason == END_VIP_MOVED)
		link_reset(&c->link, loop->poller);
	else
		link_close(&c->link, loop->poller);
	http_buffer_drop(http_conn_pool(c), &c->in);
	loop_stop_timer(loop, &c->timer);
	list_del(&c->scheduled);
	if (c->counts_source)
		admission_leave(loop, &c->client);
	load_leave(loop->load);
	pins_drop(&loop->pins, c->pin);
	loop->some_ended = true;
	list_del(&c->open);
	list_add_tail(&c->http->free, &c->open);
	c->http->open--;
}

/* --- the driver --- */

typedef enum http_step http_step_fn(struct http_conn *c);

static const struct {
	http_step_fn *run;
	const char *name; /* shown by `show sess` */
} steps[] = {
	[HTTP_STEP_PROXY] = {handshake_proxy, "proxy"},
	[HTTP_STEP_TLS] = {handshake_tls, "tls"},
	[HTTP_STEP_HEAD] = {http1_head, "request"},
	[HTTP_STEP_RESPOND] = {http1_respond, "answer"},
	[HTTP_STEP_HTTP2] = {step_http2, "http2"},
	[HTTP_STEP_HTTP3] = {http3_run, "http3"},
	[HTTP_STEP_LINGER] = {step_linger, "linger"},
};

static void go(struct http_conn *c, enum http_step next)
{
	unsigned requests = c->requests;

	while (next != HTTP_STEP_WAIT && next != HTTP_STEP_GONE) {
		c->step = (uint8_t)next;
		if (next == HTTP_STEP_HEAD && c->requests - requests >= REQUESTS_PER_ITERATION) {
			http_conn_schedule(c);
			return;
		}
		next = steps[next].run(c);
	}
}

void frontend_drive(struct http_conn *c)
{
	go(c, (enum http_step)c->step);
}

/* --- timeouts --- */

/* Extends the idle timeout if the client has recently sent a frame or read response data. This is
 * checked when the timer fires, so that traffic does not have to move the timer. */
static bool http2_is_in_use(struct http_conn *c)
{
	uint64_t idle_ms = http_conn_listener(c)->timeouts.idle_ms;
	uint64_t silent_ms = mono_diff_us(http2_last_frame_time(c), loop_now(c->loop)) / 1000;

	if (silent_ms < idle_ms)
		http_conn_set_deadline(c, idle_ms - silent_ms);
	else if (http_conn_is_reading(c, idle_ms))
		http_conn_set_deadline(c, idle_ms);
	else
		return false;
	return true;
}

/* Handles the timeout of a connection without running requests. Sends GOAWAY first, and waits only
 * briefly for its acknowledgement. */
static void http2_timed_out(struct http_conn *c)
{
	enum end_reason reason = c->requests > 0 ? END_IDLE_TIMEOUT : END_REQUEST_TIMEOUT;

	if (http2_awaits_goaway_ack(c) &&
		c->reason != reason) { /* a shutdown continues without the acknowledgement */
		http2_drain(c, (enum end_reason)c->reason);
		return;
	}
	if (!http2_awaits_goaway_ack(c) && c->requests > 0 && http2_is_in_use(c))
		return;
	if (http2_drains(c))
		http_conn_finish(c, reason);
	else
		http2_drain(c, reason);
}

/* Keeps lingering while an HTTP/2 client reads. It sends frames meanwhile, which after a close
 * would cause a reset and lose the unread part of the response. */
static void linger_timed_out(struct http_conn *c)
{
	bool reads = span_eq(link_alpn(&c->link), span_str("h2")) && c->reason != END_IDLE_TIMEOUT;

	if (reads && http_conn_is_reading(c, HTTP_LINGER_MS))
		http_conn_set_deadline(c, HTTP_LINGER_MS);
	else
		http_conn_finish(c, (enum end_reason)c->reason);
}

static void on_timer(struct timer *t)
{
	struct http_conn *c = container_of(t, struct http_conn, timer);

	if (!mono_reached(loop_now(c->loop), c->deadline)) {
		loop_set_timer(c->loop, t, c->deadline);
		return;
	}
	switch ((enum http_step)c->step) {
	case HTTP_STEP_PROXY:
		http_conn_finish(c, END_HELLO_TIMEOUT);
		break;
	case HTTP_STEP_TLS:
		http_conn_finish(c, END_TLS_TIMEOUT);
		break;
	case HTTP_STEP_HEAD:
		go(c, http1_timed_out(c));
		break;
	case HTTP_STEP_RESPOND:
		http_conn_finish(c, END_IDLE_TIMEOUT);
		break;
	case HTTP_STEP_HTTP2:
		http2_timed_out(c);
		break;
	case HTTP_STEP_LINGER:
		linger_timed_out(c);
		break;
	default:
		BUG_ON(true);
	}
}

/* --- worker commands --- */

static uint64_t number_of(const struct http_conn *c)
{
	return (uint64_t)c->loop->index << 56 | c->sequence;
}

bool http_conn_is_idle(const struct http_conn *c)
{
	return c->step == HTTP_STEP_HEAD && !c->exchange && c->requests > 0 &&
	       !link_has_unread(&c->link);
}

bool http_conn_matches(const struct http_conn *c, const struct worker_command *o)
{
	switch (o->kind) {
	case WORKER_CLOSE_ALL:
	case WORKER_STOP:
		return true;
	case WORKER_CLOSE_BANNED: /* the client is unknown until the PROXY header is read */
		if (c->exchange && snapshot_is_banned(loop_snapshot(c->loop), &c->exchange->client))
			return true;
		return c->step != HTTP_STEP_PROXY &&
		       snapshot_is_banned(loop_snapshot(c->loop), &c->client);
	case WORKER_CLOSE_SESSION:
		return number_of(c) == o->session;
	case WORKER_CLOSE_SERVER:
		return c->exchange && c->exchange->counts_server &&
		       c->exchange->server_id == o->server;
	default:
		return false;
	}
}

static const char *state_of(const struct http_conn *c)
{
	if (c->step == HTTP_STEP_HEAD && !c->exchange)
		return "idle";
	return c->step == HTTP_STEP_RESPOND ? http_proxy_phase(c->exchange) : steps[c->step].name;
}

void http_conn_describe(struct http_conn *c, struct session_info *ret)
{
	const struct http_exchange *x = c->h2 ? http2_exchange(c) : c->exchange;
	struct mono now = loop_now(c->loop);

	if (http_conn_is_http3(c))
		x = http3_exchange(c);
	*ret = (struct session_info){
		.number = number_of(c),
		.client = c->client,
		.listener = c->listener,
		.backend = x ? x->backend : UINT16_MAX,
		.server_id = x ? x->server_id : UINT32_MAX,
		.age_ms = mono_diff_us(c->started, now) / 1000,
		.idle_ms = mono_diff_us(c->active, now) / 1000,
		.bytes_in = c->bytes_in,
		.bytes_out = c->bytes_out,
		.is_quic = http_conn_is_http3(c),
		.state = state_of(c),
	};
	if (http_conn_is_http3(c))
		ret->local = c->local;
	else
		link_local(&c->link, &ret->local);
	if (x)
		memcpy(ret->name, x->log.bytes,
			x->log.host_len < sizeof(ret->name) ? x->log.host_len
							    : sizeof(ret->name) - 1);
}
