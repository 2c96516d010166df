#include "data/proxy/restart/accept.h"

#include "data/proxy/relay.h"
#include "data/proxy/restart/address.h"
#include "net/sock_diag.h"
#include "net/stream.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/timerfd.h>
#include <unistd.h>

/* No event reports the peer's accept(), so the worker polls. A synchronous server is idle until the next
 * poll, and the loop's timers are too coarse for that. Servers accept in order, so only the oldest
 * connection to each is polled quickly. The slow poll of all covers SO_REUSEPORT, with its many queues. */
enum {
	QUICK_MIN_US = 50,
	QUICK_MAX_US = 1000,
	QUICK_MAX_SHARE = 256, /* of a long wait, if that is more */
	SLOW_MAX_MS = 250,
	BACKOFF_SHARE = 4, /* of the time waited */
};

/* A new connection for each request would halve the throughput of a fast server. */
enum { REPLACEMENTS_PER_S = 100, REPLACEMENT_BUCKETS = 256 };

struct replacements {
	uint32_t second, count;
};

/* The worker's state, created on first use. */
struct accept_poll {
	struct watch timer; /* a timerfd */
	struct mono due;
	struct list oldest; /* one wait per server */
	int diag_fd;
	struct replacements replacements[REPLACEMENT_BUCKETS]; /* by server id */
};

struct accept_wait {
	struct http_upstream *upstream;
	struct list of_poll;	 /* in `oldest`, or in no list */
	struct list same_server; /* a ring without a head, in the order of arrival */
	struct timer slow;
	struct mono since, due;
	struct addr local;
	enum sock_diag_accept state;
	bool is_holding;
	bool is_for_address; /* `state` stands for the verdict on a container's address */
};

static void look_up(struct accept_wait *w)
{
	static const enum sock_diag_accept states[] = {[ADDRESS_PENDING] = SOCK_DIAG_QUEUED,
		[ADDRESS_USABLE] = SOCK_DIAG_UNKNOWN,
		[ADDRESS_WRONG] = SOCK_DIAG_ABSENT};
	const struct http_upstream *u = w->upstream;
	int fd = u->proxy->accept_poll->diag_fd;

	if (w->is_for_address)
		w->state = states[address_verdict_on(u)];
	else if (u->to.addr.family == AF_UNIX)
		w->state = sock_diag_unix_accept(fd, u->link.watch.fd);
	else
		w->state = sock_diag_tcp_accept(fd, &u->to.addr, &w->local);
}

/* --- polling --- */

static void poll_by(struct accept_poll *p, struct mono due, struct mono now)
{
	uint64_t us = mono_reached(now, due) ? 1 : mono_diff_us(now, due);
	const struct itimerspec in = {
		.it_value = {(time_t)(us / 1000000), (long)(us % 1000000 * 1000)}};

	if (due.us < p->due.us && timerfd_settime(p->timer.fd, 0, &in, NULL) == 0)
		p->due = due;
}

static void back_off(struct accept_wait *w, struct mono now)
{
	uint64_t waited_us = mono_diff_us(w->since, now);

	w->due.us = now.us + MIN(QUICK_MIN_US + waited_us / BACKOFF_SHARE,
				     MAX(QUICK_MAX_US, waited_us / QUICK_MAX_SHARE));
}

static void start_polling(struct accept_wait *w)
{
	struct http_proxy *proxy = w->upstream->proxy;

	w->since = mono_now();
	loop_set_timer(proxy->loop, &w->slow, mono_add_ms(w->since, 1));
	list_for_each (it, &proxy->accept_poll->oldest) {
		struct accept_wait *first = container_of(it, struct accept_wait, of_poll);

		if (first->upstream->server_id == w->upstream->server_id)
			return list_add_tail(&first->same_server, &w->same_server);
	}
	list_add_tail(&proxy->accept_poll->oldest, &w->of_poll);
	back_off(w, w->since);
	poll_by(proxy->accept_poll, w->due, w->since);
}

/* Makes the next connection to the server the oldest, which is due at once. */
static void stop_polling(struct accept_wait *w)
{
	struct accept_wait *next =
		container_of(w->same_server.next, struct accept_wait, same_server);
	struct http_proxy *proxy = w->upstream->proxy;

	if (!list_is_empty(&w->of_poll) && next != w) {
		next->since = mono_now();
		list_add_tail(&proxy->accept_poll->oldest, &next->of_poll);
		poll_by(proxy->accept_poll, next->since, next->since);
	}
	list_del(&w->of_poll);
	list_del(&w->same_server);
	loop_stop_timer(proxy->loop, &w->slow);
}

/* Wakes the exchange, which may free any wait. */
static void resume(struct accept_wait *w)
{
	struct http_exchange *x = w->upstream->exchange;

	stop_polling(w);
	x->protocol->wake(x);
}

static void on_quick(struct watch *watch, unsigned edges)
{
	struct accept_poll *p = container_of(watch, struct accept_poll, timer);
	struct mono now = mono_now(), due = MONO_NEVER;

	(void)edges;
	for (struct list *it = p->oldest.next; it != &p->oldest; it = it->next) {
		struct accept_wait *w = container_of(it, struct accept_wait, of_poll);

		if (mono_reached(now, w->due)) {
			look_up(w);
			back_off(w, mono_now());
		}
		if (w->state == SOCK_DIAG_QUEUED) {
			due = mono_min(due, w->due);
		} else {
			resume(w);
			it = &p->oldest; /* the list has changed */
		}
	}
	p->due = MONO_NEVER;
	poll_by(p, due, mono_now());
}

static void on_slow(struct timer *t)
{
	struct accept_wait *w = container_of(t, struct accept_wait, slow);
	const struct http_exchange *x = w->upstream->exchange;
	struct mono now = loop_now(x->conn->loop);
	uint64_t pause_ms = 1 + mono_diff_us(x->active, now) / 1000 / BACKOFF_SHARE;

	look_up(w);
	/* Held uploads can fill the flow control window of their client's connection. The server may be
	 * reading another upload of that connection, and would then never accept these. */
	if (w->state == SOCK_DIAG_QUEUED && !w->is_for_address && x->protocol->lacks_window &&
		x->protocol->lacks_window(x))
		w->state = SOCK_DIAG_UNKNOWN;
	if (w->state == SOCK_DIAG_QUEUED)
		loop_set_timer(x->conn->loop, t, mono_add_ms(now, MIN(pause_ms, SLOW_MAX_MS)));
	else
		resume(w);
}

/* --- the request --- */

/* The connect counts as complete, so a busy server gets the response timeout as it does otherwise. */
static void hold(struct accept_wait *w)
{
	w->is_holding = true;
	http_relay_sent(w->upstream->exchange, 0);
	start_polling(w);
}

/* The kernel removes the server's socket just before it sends the reset. A server may also respond
 * without a request, and the relay then reads that response. */
static bool is_closed(const struct accept_wait *w)
{
	const struct link *l = &w->upstream->link;

	if (w->is_for_address && w->state == SOCK_DIAG_ABSENT)
		return true;
	return ((w->is_holding && w->state == SOCK_DIAG_ABSENT) || !link_is_idle(l)) &&
	       !link_has_unread(l);
}

int accept_wait_check(struct http_upstream *u)
{
	struct accept_wait *w = u->accept_wait;
	struct link *l = &u->link;
	int error = l->awaits_socket ? link_receive_socket(l) : 0;
	struct addr peer;

	if (error != 0)
		return error;
	if (u->exchange->proxy->sent > 0) { /* the connect completed just before the last send */
		accept_wait_end(u);
		return 0;
	}
	if (!w->is_holding && u->to.addr.family != AF_UNIX) {
		if (stream_peer(l->watch.fd, &peer) < 0 || !link_local(l, &w->local))
			return 0;    /* the send reports a pending or failed connect */
		link_acknowledge(l); /* the handshake's last ACK would wait for data */
	}
	if (!w->is_holding)
		look_up(w);
	if (w->state == SOCK_DIAG_QUEUED && !l->readable && !l->ended && !l->failed) {
		if (!w->is_holding)
			hold(w);
		return -EAGAIN;
	}
	if (is_closed(w)) {
		u->connected = false;
		error = -ECONNRESET;
	}
	accept_wait_end(u);
	return error;
}

/* --- setup and teardown --- */

void accept_poll_free(struct http_proxy *proxy)
{
	struct accept_poll *p = proxy->accept_poll;

	if (!p)
		return;
	poller_forget(proxy->loop->poller, &p->timer);
	if (p->timer.fd >= 0)
		close(p->timer.fd);
	if (p->diag_fd >= 0)
		close(p->diag_fd);
	free(p);
	proxy->accept_poll = NULL;
}

static bool ensure_poll(struct http_proxy *proxy)
{
	struct accept_poll *p;

	if (proxy->accept_poll)
		return true;
	p = calloc(1, sizeof(*p));
	if (!p)
		return false;
	proxy->accept_poll = p;
	p->timer.cb = on_quick;
	p->timer.fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
	p->diag_fd = sock_diag_open();
	p->due = MONO_NEVER;
	list_init(&p->oldest);
	if (p->timer.fd < 0 || p->diag_fd < 0 ||
		!poller_watch(proxy->loop->poller, &p->timer, false))
		accept_poll_free(proxy);
	return proxy->accept_poll != NULL;
}

/* A TLS handshake already needs accept(). */
static bool is_observable(const struct endpoint *to)
{
	return !to->tls && (to->addr.family == AF_UNIX || addr_is_loopback(&to->addr));
}

bool accept_wait_replaces(const struct http_upstream *idle, const struct http_exchange *x)
{
	uint32_t second = (uint32_t)(loop_now(idle->proxy->loop).us / 1000000);
	struct replacements *r;

	/* A connection that belongs to one client may carry its login. */
	if (idle->owner || x->proxy->reuse == REUSE_CLIENT || x->proxy->is_hop ||
		!is_observable(&idle->to) || !ensure_poll(idle->proxy))
		return false;
	r = &idle->proxy->accept_poll->replacements[idle->server_id % REPLACEMENT_BUCKETS];
	if (r->second != second)
		*r = (struct replacements){.second = second};
	return r->count++ < REPLACEMENTS_PER_S;
}

void accept_wait_begin(struct http_upstream *u, bool needs_accept)
{
	struct accept_wait *w;
	bool is_for_address;

	if (u->is_stream || u->connected)
		return;
	is_for_address = !u->to.tls && address_needs_check(u);
	if (!is_for_address && !(needs_accept && is_observable(&u->to)))
		return;
	w = ensure_poll(u->proxy) ? calloc(1, sizeof(*w)) : NULL;
	if (!w)
		return;
	w->upstream = u;
	w->is_for_address = is_for_address;
	list_init(&w->of_poll);
	list_init(&w->same_server);
	timer_init(&w->slow, on_slow);
	u->accept_wait = w;
}

void accept_wait_end(struct http_upstream *u)
{
	stop_polling(u->accept_wait);
	free(u->accept_wait);
	u->accept_wait = NULL;
}
