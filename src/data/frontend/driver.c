#include "data/frontend/frontend.h"

#include "base/asan.h"
#include "base/bug.h"
#include "data/frontend/internal.h"
#include "data/http/account.h"
#include "data/http/exchange.h"
#include "data/http/hop.h"
#include "data/http1/http1.h"
#include "data/http2/http2.h"
#include "data/io/tls_hop.h"
#include "data/proxy/pool.h"
#include "data/proxy/proxy.h"
#include "net/stream.h"
#include "runtime/message.h"

#include <errno.h>
#include <stdlib.h>

enum {
	LINGER_READS = 16,	     /* reads of discarded input per loop iteration */
	REQUESTS_PER_ITERATION = 32, /* per client, so that other clients get to run */
};

static const struct http_conn_ops http1_ops;

static void on_client(struct watch *w, unsigned edges)
{
	struct http_conn *c = container_of(w, struct http_conn, link.watch);

	link_note(&c->link, edges);
	http_conn_drive(c);
}

/* --- accepting --- */

static struct http_conn *take_conn(struct http *h)
{
	struct http_conn *c;

	if (list_is_empty(&h->free))
		return malloc(sizeof(*c));
	c = container_of(h->free.next, struct http_conn, open);
	list_del(&c->open);
	return c;
}

void frontend_accept(struct http *h, struct listener *l, int fd, const struct addr *client)
{
	struct loop *loop = l->loop;
	bool proxied = snapshot_is_proxy(loop_snapshot(loop), l->conf, client);
	enum end_reason refused = END_NONE;
	uint64_t source = 0;
	struct http_conn *c;

	if (!proxied)
		refused = admission_enter(loop, l->slot, client, &source);
	c = refused == END_NONE ? take_conn(h) : NULL;
	if (!c) {
		admission_refuse(
			l, fd, client, refused == END_NONE ? END_NO_MEMORY : refused, source);
		return;
	}
	http_conn_open(c, h, l, client, &http1_ops);
	link_init(&c->link, fd, on_client);
	c->link.readable = true; /* deferred accept: see LISTENER_FD_DEFER_S */
	c->source = source;
	c->step = proxied ? HTTP_STEP_PROXY : handshake_first_step(c);
	counter_add(&l->counters->opened, 1);
	if (l->conf->tls)
		counter_add(&l->counters->secured, 1);
	http_conn_set_deadline(c, l->conf->timeouts.request_ms);
	http_conn_drive(c);
}

/* The connection belongs to any HTTP listener until its first request names one. */
void frontend_accept_member(struct http *h, int fd, const struct addr *member)
{
	struct loop *loop = h->loop;
	bool is_wanted = forwarding_of(loop_snapshot(loop)) && !loop->draining;
	const struct generation *g = loop_newest(loop);
	struct listener l = {.loop = loop, .pin = loop->pins.newest};
	struct http_hop *hop = NULL;
	struct http_conn *c;

	while (l.slot < g->n_listeners &&
		!(g->listeners[l.slot] && g->listeners[l.slot]->mode == MODE_HTTP))
		l.slot++;
	if (!is_wanted || l.slot == g->n_listeners || !loop_take_slot(loop)) {
		stream_close(fd);
		return;
	}
	hop = calloc(1, sizeof(*hop));
	c = hop ? take_conn(h) : NULL;
	if (!c) {
		free(hop);
		load_leave(loop->load);
		stream_close(fd);
		return;
	}
	stream_set_nodelay(fd);
	http_conn_open(c, h, &l, member, &http1_ops);
	link_init(&c->link, fd, on_client);
	c->hop = hop;
	c->step = HTTP_STEP_TLS;
	http_conn_set_deadline(c, HTTP_HOP_HANDSHAKE_MS);
	if (tls_hop_accept(&c->link, loop, member))
		http_conn_drive(c);
	else
		http_conn_finish(c, END_NO_MEMORY);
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

static void finish(struct http_conn *c, enum end_reason reason)
{
	struct loop *loop = c->loop;
	bool cut_short = c->exchange && is_cut_short(c->exchange);

	if (c->hop)
		http_hop_announce_close(c);
	if (c->exchange) {
		if (c->exchange->reason == END_ANSWERED)
			c->exchange->reason = (uint8_t)reason;
		c->requests++; /* an incomplete request is logged too */
		http1_end(c);
	}
	http_pool_drop_client(c);
	http_account_close(c, reason);
	if (cut_short || reason == END_VIP_MOVED ||
		(reason == END_LIMIT_MEMORY && !c->is_shed_idle))
		link_reset(&c->link, loop->poller);
	else
		link_close(&c->link, loop->poller);
	http_buffer_drop(http_conn_pool(c), &c->in);
	if (c->hop)
		free(c->hop);
	http_conn_release(c);
	c = asan_move(c, sizeof(*c));
	list_add_tail(&c->http->free, &c->open);
}

/* --- the driver --- */

typedef enum http_step http_step_fn(struct http_conn *c);

static const struct {
	http_step_fn *run; /* NULL: the protocol has its own http_conn_ops */
	const char *name;  /* shown by `show sess` */
} steps[] = {
	[HTTP_STEP_PROXY] = {handshake_proxy, "proxy"},
	[HTTP_STEP_TLS] = {handshake_tls, "tls"},
	[HTTP_STEP_HEAD] = {http1_head, "request"},
	[HTTP_STEP_RESPOND] = {http1_respond, "answer"},
	[HTTP_STEP_HTTP2] = {http2_begin, "http2"}, /* installs its own http_conn_ops */
	[HTTP_STEP_HTTP3] = {NULL, "http3"},
	[HTTP_STEP_LINGER] = {step_linger, "linger"},
};

/* Runs steps until the connection must wait. If `next` is HTTP_STEP_GONE, `c` is already freed. */
static void go(struct http_conn *c, enum http_step next)
{
	unsigned requests = next == HTTP_STEP_GONE ? 0 : c->requests;

	while (next != HTTP_STEP_WAIT && next != HTTP_STEP_GONE) {
		c->step = (uint8_t)next;
		if (next == HTTP_STEP_HEAD && c->requests - requests >= REQUESTS_PER_ITERATION) {
			http_conn_schedule(c);
			return;
		}
		next = steps[next].run(c);
	}
}

static void drive(struct http_conn *c)
{
	go(c, (enum http_step)c->step);
}

/* --- timeouts --- */

/* Keeps lingering while an HTTP/2 client reads. It sends frames meanwhile, which after a close
 * would cause a reset and lose the unread part of the response. */
static void linger_timed_out(struct http_conn *c)
{
	bool reads = c->is_http2 && c->reason != END_IDLE_TIMEOUT;

	if (reads && http_conn_is_reading(c, HTTP_LINGER_MS))
		http_conn_set_deadline(c, HTTP_LINGER_MS);
	else
		http_conn_finish(c, (enum end_reason)c->reason);
}

static void timed_out(struct http_conn *c)
{
	switch ((enum http_step)c->step) {
	case HTTP_STEP_PROXY:
		go(c, handshake_proxy_timed_out(c));
		break;
	case HTTP_STEP_TLS:
		http_conn_finish(c, END_TLS_TIMEOUT);
		break;
	case HTTP_STEP_HEAD:
		go(c, http1_timed_out(c));
		break;
	case HTTP_STEP_RESPOND:
		http_conn_finish(c, http_exchange_silence_reason(c->exchange));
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

/* Closes a connection that is between requests. Any other closes after its response. */
static void drain(struct http_conn *c, enum end_reason reason)
{
	if (c->step == HTTP_STEP_HEAD && !c->exchange && c->requests > 0 &&
		!c->http->idle_may_stay && !link_has_unread(&c->link))
		finish(c, reason);
}

static bool filter(
	struct http_conn *c, http_keeps_fn *keeps, const void *arg, enum end_reason reason)
{
	if (!c->exchange || keeps(c->exchange, arg))
		return true;
	finish(c, reason);
	return false;
}

static struct http_exchange *exchange(const struct http_conn *c)
{
	return c->exchange;
}

static const struct http_conn_ops http1_ops = {
	.drive = drive,
	.finish = finish,
	.timed_out = timed_out,
	.drain = drain,
	.filter = filter,
	.exchange = exchange,
	.socket = http_conn_socket,
};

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
	const struct http_exchange *x = c->ops->exchange(c);
	struct mono now = loop_now(c->loop);

	*ret = (struct session_info){
		.number = number_of(c),
		.client = c->client,
		.local = c->local,
		.listener = c->listener,
		.backend = x ? x->assigned.backend : UINT16_MAX,
		.server_id = x ? x->assigned.server_id : UINT32_MAX,
		.age_ms = mono_diff_us(c->started, now) / 1000,
		.idle_ms = mono_diff_us(c->active, now) / 1000,
		.bytes_in = c->bytes_in,
		.bytes_out = c->bytes_out,
		.is_quic = http_conn_is_http3(c),
		.state = state_of(c),
	};
	if (link_is_open(&c->link))
		link_local(&c->link, &ret->local);
	if (x)
		memcpy(ret->name, x->log.bytes,
			x->log.host_len < sizeof(ret->name) ? x->log.host_len
							    : sizeof(ret->name) - 1);
}
