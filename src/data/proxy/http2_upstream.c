#include "data/proxy/http2_upstream_internal.h"

#include "data/http/wire/http2_limits.h"
#include "data/io/proxy_header.h"

#include <errno.h>
#include <stdlib.h>

enum {
	STEPS_PER_ITERATION = 16, /* steps of one connection before others run */
	GATHER = 16384,		  /* bytes of frames that are batched into one send */
	IDLE_MS = 30000,	  /* idle timeout, the same as for HTTP/1 connections */
	NAMED_IDLE_MAX = 256,	  /* idle connections per worker whose names clients chose */
};

void http2_upstream_schedule(struct http2_upstream *s)
{
	if (list_is_empty(&s->scheduled))
		list_add_tail(&s->proxy->pool.flushes, &s->scheduled);
}

/* --- setup and teardown --- */

static void close_socket(struct http2_upstream *s)
{
	struct loop *loop = s->proxy->loop;

	if (s->established)
		link_account(&s->link, loop, &loop->counters->backends[s->backend].transport);
	link_close(&s->link, loop->poller);
}

static void unlink_named(struct http2_upstream *s)
{
	if (list_is_empty(&s->of_named))
		return;
	list_del(&s->of_named);
	s->proxy->pool.n_named_http2--;
}

static void conn_free(struct http2_upstream *s)
{
	unlink_named(s);
	list_del(&s->of_server);
	list_del(&s->of_pool);
	list_del(&s->scheduled);
	loop_stop_timer(s->proxy->loop, &s->timer);
	close_socket(s);
	nghttp2_session_del(s->session);
	http_buffer_drop(http2_upstream_pool(s), &s->out);
	free(s);
}

/* Closes the socket, and reports the error to each stream. */
static void fail(struct http2_upstream *s, int error)
{
	if (s->dead)
		return;
	s->dead = s->closing = true;
	close_socket(s);
	http_buffer_drop(http2_upstream_pool(s), &s->out);
	list_for_each (it, &s->all)
		http2_upstream_stream_lost(
			container_of(it, struct http2_upstream_stream, all), error);
}

/* Sends GOAWAY if the socket accepts it without blocking. */
static void send_goaway(struct http2_upstream *s)
{
	const uint8_t *frame;
	ssize_t n;

	if (s->dead || s->out || nghttp2_session_terminate_session(s->session, NGHTTP2_NO_ERROR))
		return;
	n = nghttp2_session_mem_send(s->session, &frame);
	if (n > 0)
		link_send(&s->link, span_of(frame, (size_t)n));
}

static void on_idle(struct timer *t)
{
	struct http2_upstream *s = container_of(t, struct http2_upstream, timer);

	if (s->n_streams > 0)
		return;
	send_goaway(s);
	conn_free(s);
}

static nghttp2_session *open_session(struct http2_upstream *s)
{
	nghttp2_session_callbacks *on;
	nghttp2_session *session = NULL;
	nghttp2_option *option;

	if (nghttp2_session_callbacks_new(&on) != 0)
		return NULL;
	if (nghttp2_option_new(&option) == 0) {
		http2_upstream_stream_callbacks(on);
		nghttp2_option_set_no_auto_window_update(option, 1);
		http2_limits_set(option);
		/* Streams validate their own responses. nghttp2 1.67 and 1.68 would close the shared
		 * connection over one malformed message. */
		nghttp2_option_set_no_http_messaging(option, 1);
		if (nghttp2_session_client_new2(&session, on, s, option) != 0)
			session = NULL;
		nghttp2_option_del(option);
	}
	nghttp2_session_callbacks_del(on);
	return session;
}

static bool submit_settings(struct http2_upstream *s)
{
	static const nghttp2_settings_entry settings[] = {
		{NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
		{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, HTTP2_UPSTREAM_WINDOW},
		{NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HTTP_HEAD_MAX},
	};

	return nghttp2_submit_settings(s->session, NGHTTP2_FLAG_NONE, settings, 3) == 0 &&
	       nghttp2_session_set_local_window_size(
		       s->session, NGHTTP2_FLAG_NONE, 0, HTTP2_UPSTREAM_ALL_WINDOWS) == 0;
}

static void on_edge(struct watch *watch, unsigned edges);

static struct http2_upstream *conn_new(struct http_proxy *proxy, uint32_t id,
	const struct endpoint *to, struct span proxy_header, int *ret_error)
{
	struct http2_upstream *s = calloc(1, sizeof(*s));
	bool sends_header = proxy_header.n > 0 && !to->tls; /* TLS sends it before the handshake */
	uint8_t copy[PROXYPROTO_SIGNED_MAX];

	*ret_error = ENOMEM;
	if (!s)
		return NULL;
	s->proxy = proxy;
	s->session = open_session(s);
	if (s->session && submit_settings(s) &&
		(!sends_header ||
			http_buffer_reserve(&proxy->loop->buffers, &s->out, sizeof(copy))))
		*ret_error = connector_open_link(proxy->dispatcher->connector, to, TLS_ALPN_H2,
			proxy_header, &s->link, on_edge);
	if (*ret_error != 0) {
		http_buffer_drop(&proxy->loop->buffers, &s->out);
		nghttp2_session_del(s->session);
		free(s);
		return NULL;
	}
	if (sends_header)
		http_buffer_put_first(&proxy->loop->buffers, &s->out,
			proxy_header_sign(loop_snapshot(proxy->loop), s->link.watch.fd, &to->addr,
				proxy_header, copy));
	s->id = id;
	s->to = *to;
	s->growth.opened = loop_now(proxy->loop); /* so the round trip includes the handshakes */
	list_init(&s->scheduled);
	list_init(&s->all);
	list_init(&s->ready);
	timer_init(&s->timer, on_idle);
	list_init(&s->of_server);
	list_init(&s->of_named);
	list_add_tail(&proxy->pool.connections, &s->of_pool);
	http2_upstream_schedule(s);
	return s;
}

/* --- choosing a connection --- */

/* Uses the limit that the server announced last until this connection's SETTINGS arrive. */
uint32_t http2_upstream_streams_max(const struct http2_upstream *s)
{
	struct http2_upstream_list *known = &s->proxy->pool.servers[s->id];
	uint32_t max = HTTP2_UPSTREAM_STREAMS, theirs;

	if (!s->established)
		return known->streams_max > 0 ? known->streams_max : max;
	theirs = nghttp2_session_get_remote_settings(
		s->session, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS);
	known->streams_max = theirs < max ? theirs : max;
	return known->streams_max;
}

static struct http2_upstream *find_conn(
	struct list *candidates, uint32_t id, const struct endpoint *to)
{
	list_for_each (it, candidates) {
		struct http2_upstream *s = container_of(it, struct http2_upstream, of_server);

		if (s->id == id && !s->closing && !s->exclusive && endpoint_eq(&s->to, to) &&
			s->n_streams < http2_upstream_streams_max(s) &&
			!http2_growth_is_crowded(&s->growth, s->proxy->loop))
			return s;
	}
	return NULL;
}

struct http_upstream *http2_upstream_join(struct http_proxy *proxy, uint32_t server,
	const struct endpoint *to, struct span first, struct http_exchange *x, int *ret_error)
{
	struct list *candidates = x->proxy->reuse == REUSE_CLIENT
					  ? &x->conn->h2c_upstreams
					  : list_lazy_init(&proxy->pool.servers[server].all);
	bool exclusive = x->proxy->reuse == REUSE_NEVER;
	struct http2_upstream *s = exclusive ? NULL : find_conn(candidates, server, to);
	struct http2_upstream_stream *st;

	if (!s) {
		s = conn_new(proxy, server, to, first, ret_error);
		if (!s)
			return NULL;
		s->exclusive = exclusive;
		list_add_tail(candidates, &s->of_server);
	}
	s->backend = x->assigned.backend;
	loop_stop_timer(proxy->loop, &s->timer);
	st = http2_upstream_stream_new(s, x);
	if (to->follows_host && st) {
		st->up.to.follows_host = true;
		unlink_named(s);
	}
	*ret_error = ENOMEM;
	return st ? &st->up : NULL;
}

/* --- reading and sending frames --- */

/* Reads and processes frames. Returns true on data or a close. Does not read while sends are blocked,
 * because replies to the frames would pile up. */
static bool read_frames(struct http2_upstream *s)
{
	struct loop *loop = s->proxy->loop;
	ssize_t n;

	if (s->dead || !s->link.readable || (s->link.blocked && s->out))
		return false;
	n = link_recv(&s->link, loop->scratch, LOOP_SCRATCH_BYTES);
	if (n == -EAGAIN)
		return false;
	if (n <= 0) {
		fail(s, n == 0 ? ECONNRESET : (int)-n);
		return true;
	}
	s->heard = loop_now(loop);
	n = nghttp2_session_mem_recv(s->session, loop->scratch, (size_t)n);
	if (n < 0)
		fail(s, EPROTO);
	return true;
}

/* Serialises about GATHER bytes of pending frames into s->out. Returns whether there were any. */
static bool gather(struct http2_upstream *s)
{
	bool any = false;

	while (http_buffer_held(s->out).n < GATHER) {
		const uint8_t *frame;
		ssize_t n = nghttp2_session_mem_send(s->session, &frame);

		if (n <= 0)
			break;
		if (!http_buffer_reserve(http2_upstream_pool(s), &s->out, (size_t)n)) {
			fail(s, ENOMEM);
			return false;
		}
		http_buffer_put(s->out, span_of(frame, (size_t)n));
		any = true;
	}
	return any;
}

static bool send_frames(struct http2_upstream *s)
{
	bool any = false;

	while (!s->dead && !s->link.blocked && (gather(s) || s->out)) {
		ssize_t n = link_send_frames(&s->link, http_buffer_held(s->out));

		if (n == -EAGAIN)
			break;
		if (n < 0) {
			fail(s, (int)-n);
			return true;
		}
		http_buffer_take(http2_upstream_pool(s), &s->out, (size_t)n);
		any = true;
	}
	return any;
}

/* --- the driver --- */

/* Wakes the exchange of each ready stream once. A stream that becomes ready again waits for the next
 * call. Returns whether any stream was ready. */
static bool run_ready(struct http2_upstream *s)
{
	if (list_is_empty(&s->ready))
		return false;
	list_add_tail(&s->ready, &s->mark);
	while (s->ready.next != &s->mark) {
		struct http2_upstream_stream *st =
			container_of(s->ready.next, struct http2_upstream_stream, ready);

		list_del(&st->ready);
		st->up.exchange->protocol->wake(st->up.exchange); /* may free the stream */
	}
	list_del(&s->mark);
	return true;
}

static void drop(struct http2_upstream *s);

/* Each name needs its own connection, so clients could otherwise leave any number of idle ones. */
static void limit_named(struct http2_upstream *s)
{
	struct http_pool *pool = &s->proxy->pool;
	struct http2_upstream *oldest;

	unlink_named(s);
	list_add_tail(&pool->named_http2, &s->of_named);
	pool->n_named_http2++;
	if (pool->n_named_http2 <= NAMED_IDLE_MAX && pool->n_named_http2 <= pool->max)
		return;
	oldest = container_of(pool->named_http2.next, struct http2_upstream, of_named);
	unlink_named(oldest);
	drop(oldest);
}

/* Closes a connection that has no streams, or keeps it for reuse until the idle timeout. */
static void close_or_idle(struct http2_upstream *s)
{
	if (s->dead) {
		conn_free(s);
	} else if (s->closing || s->exclusive || s->proxy->loop->draining) {
		send_goaway(s);
		conn_free(s);
	} else if (!timer_is_set(&s->timer)) {
		loop_set_timer(
			s->proxy->loop, &s->timer, mono_add_ms(loop_now(s->proxy->loop), IDLE_MS));
		if (s->to.follows_host)
			limit_named(s);
	}
}

/* The wait for the keeper must not shorten the server's time for its handshake. */
static void restart_connect_timeouts(struct http2_upstream *s)
{
	list_for_each (it, &s->all)
		container_of(it, struct http2_upstream_stream, all)->up.exchange->active =
			loop_now(s->proxy->loop);
}

static void run(struct http2_upstream *s)
{
	bool moved = true;

	for (unsigned n = 0; moved && n < STEPS_PER_ITERATION; n++) {
		moved = read_frames(s);
		moved |= run_ready(s);
		moved |= send_frames(s);
	}
	if (!nghttp2_session_want_read(s->session) && !nghttp2_session_want_write(s->session))
		fail(s, s->closing ? ECONNRESET : EPROTO);
	if (link_has_new_socket(&s->link))
		restart_connect_timeouts(s);
	if (!s->dead && !link_watch(&s->link, s->proxy->loop->poller, s->link.blocked))
		fail(s, ENOMEM);
	if (moved || !list_is_empty(&s->ready))
		http2_upstream_schedule(s);
	else if (s->n_streams == 0)
		close_or_idle(s);
}

static void on_edge(struct watch *watch, unsigned edges)
{
	struct http2_upstream *s = container_of(watch, struct http2_upstream, link.watch);

	link_note(&s->link, edges);
	run(s);
}

void http2_upstream_run_scheduled(struct http_proxy *proxy)
{
	struct list *all = &proxy->pool.flushes, *mark = &proxy->pool.flush_mark;

	if (list_is_empty(all))
		return;
	list_add_tail(all, mark);
	while (all->next != mark) {
		struct http2_upstream *s =
			container_of(all->next, struct http2_upstream, scheduled);

		list_del(&s->scheduled);
		counter_add(&proxy->loop->counters->steps, 1);
		run(s);
	}
	list_del(mark);
}

/* --- retiring connections --- */

static void drop(struct http2_upstream *s)
{
	s->closing = true;
	if (s->n_streams == 0)
		http2_upstream_schedule(s);
}

static void drop_all(struct http_proxy *proxy, uint32_t server, bool only_idle)
{
	list_for_each (it, &proxy->pool.connections) {
		struct http2_upstream *s = container_of(it, struct http2_upstream, of_pool);

		if ((server == UINT32_MAX || s->id == server) && (s->n_streams == 0 || !only_idle))
			drop(s);
	}
}

void http2_upstream_drop(struct http_proxy *proxy, uint32_t server)
{
	drop_all(proxy, server, false);
}

void http2_upstream_drop_reserved(struct http_conn *c)
{
	list_for_each_safe (it, &c->h2c_upstreams) {
		list_del(it);
		drop(container_of(it, struct http2_upstream, of_server));
	}
}

void http2_upstream_drop_idle(struct http_proxy *proxy)
{
	drop_all(proxy, UINT32_MAX, true);
}

/* --- per-worker setup and teardown --- */

bool http2_upstreams_init(struct http_proxy *proxy)
{
	list_init(&proxy->pool.connections);
	list_init(&proxy->pool.flushes);
	list_init(&proxy->pool.named_http2);
	proxy->pool.servers =
		calloc(proxy->loop->counters->max_servers + 1, sizeof(*proxy->pool.servers));
	return proxy->pool.servers != NULL;
}

void http2_upstreams_release(struct http_proxy *proxy)
{
	if (!proxy->pool.servers)
		return;
	list_for_each_safe (it, &proxy->pool.connections)
		conn_free(container_of(it, struct http2_upstream, of_pool));
	free(proxy->pool.servers);
	proxy->pool.servers = NULL;
}
