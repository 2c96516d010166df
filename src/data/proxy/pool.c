#include "data/proxy/pool.h"

#include "data/http/exchange.h"
#include "data/proxy/context.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/restart/accept.h"
#include "data/proxy/shared_pool.h"
#include "http/keep_alive.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/resource.h>

enum {
	IDLE_MS = 30000, /* servers commonly close connections that are idle for longer */
	IDLE_MAX = 4096, /* idle connections per worker */
	IDLE_SHARE = 16, /* idle connections use at most 1/16 of the descriptors */
	/* A worker that needs a connection again within these times does not pay for sharing it. The timers
	 * add up to 20 ms. See doc/internals/decisions/031. */
	SPARE_MS = 500,
	SURPLUS_MS = 5,
	SPARE_WORKERS_MAX = 64, /* so that the spares leave most of Apache's 150 processes free */
	KEEP_ALIVE_MARGIN_MS = 1000,
	SURE_IDLE_MS = 1500, /* Gunicorn closes after 2 s, and does not announce it */
	QUIET_MS = OUTLIER_LATE_MS / 2,
};

static void unlink_idle(struct http_upstream *u)
{
	if (!list_is_empty(&u->by_age))
		u->proxy->pool.n_idle--;
	list_del(&u->of_server);
	list_del(&u->by_age);
	if (u->owner && u->owner->own == u)
		u->owner->own = NULL;
	if (u->refused_client)
		u->refused_client->refused = NULL;
	u->refused_client = NULL;
}

static void close_with(struct http_upstream *u, void (*close)(struct link *l, struct poller *p))
{
	struct loop *loop = u->proxy->loop;

	if (u->is_stream) {
		http2_upstream_leave(u);
		return;
	}
	if (u->accept_wait)
		accept_wait_end(u);
	unlink_idle(u);
	if (u->connected && u->backend != UINT16_MAX)
		link_account(&u->link, loop, &loop->counters->backends[u->backend].transport);
	close(&u->link, loop->poller);
	http_buffer_drop(&loop->buffers, &u->in);
	free(u);
}

void http_pool_close(struct http_upstream *u)
{
	close_with(u, link_close);
}

void http_pool_reset(struct http_upstream *u)
{
	close_with(u, link_reset);
}

/* Closes a connection that this worker has taken from the shared pool. */
static void close_shared(struct http_proxy *proxy, struct http_upstream *u)
{
	u->proxy = proxy;
	http_pool_close(u);
}

static void drop_listed(struct list *by_age, uint32_t server)
{
	list_for_each_safe (it, by_age) {
		struct http_upstream *u = container_of(it, struct http_upstream, by_age);

		if (server == UINT32_MAX || u->server_id == server)
			http_pool_close(u);
	}
}

void http_pool_drop(struct http_proxy *proxy, uint32_t server)
{
	struct list taken;

	drop_listed(&proxy->pool.spare.by_age, server);
	drop_listed(&proxy->pool.surplus.by_age, server);
	drop_listed(&proxy->pool.kept, server);
	list_init(&taken);
	if (proxy->pool.shared)
		shared_pool_take_all(proxy->pool.shared, server, &taken);
	list_for_each_safe (it, &taken)
		close_shared(proxy, container_of(it, struct http_upstream, of_server));
}

void http_pool_drop_client(struct http_conn *c)
{
	if (c->own)
		http_pool_close(c->own);
	if (c->refused)
		http_pool_close(c->refused);
	list_for_each_safe (it, &c->idle_upstreams)
		http_pool_close(container_of(it, struct http_upstream, of_server));
	http2_upstream_drop_reserved(c);
}

/* --- idle connections --- */

/* Counts the timeout from the response head, less a margin for the next request to reach the server.
 * The server's timer starts when it has written the response, which can be long before a slow client
 * lets the worker read the end. */
void http_pool_read_keep_alive(
	struct http_upstream *u, const struct http_head *head, struct span bytes)
{
	uint32_t least = HTTP_KEEP_ALIVE_UNLIMITED, margin;

	for (unsigned i = 0; i < head->n_fields; i++)
		if (head->fields[i].id == HTTP_KEEP_ALIVE) {
			uint32_t ms = http_keep_alive_ms(http_part(bytes, head->fields[i].value));

			least = ms < least ? ms : least;
		}
	if (least != HTTP_KEEP_ALIVE_UNLIMITED)
		u->keep_alive_ms = least;
	margin = u->keep_alive_ms / 4;
	if (margin > KEEP_ALIVE_MARGIN_MS)
		margin = KEEP_ALIVE_MARGIN_MS;
	u->reusable_until = mono_add_ms(loop_now(u->proxy->loop), u->keep_alive_ms - margin);
}

static bool is_expired(const struct http_upstream *u)
{
	return mono_reached(loop_now(u->proxy->loop), u->reusable_until);
}

/* Returns the list that holds the idle connections which this request may use. */
static inline struct list *idle_list(struct http_proxy *proxy, uint32_t server,
	const struct endpoint *to, const struct http_exchange *x)
{
	if (x->proxy->reuse == REUSE_CLIENT)
		return &x->conn->idle_upstreams;
	return list_lazy_init(&proxy->pool.lists[http_pool_list_index(server, to)]);
}

static struct http_upstream *older(struct http_upstream *a, struct http_upstream *b)
{
	return !a || (b && b->idle_since.us < a->idle_since.us) ? b : a;
}

/* Returns the oldest connection that the worker has not shared, or NULL. */
static struct http_upstream *oldest(struct http_pool *p)
{
	return older(http_pool_oldest(&p->kept),
		older(http_pool_oldest(&p->spare.by_age), http_pool_oldest(&p->surplus.by_age)));
}

/* Closes the worker's oldest connection, shared or not, if that became idle by the given time. Returns whether
 * it did. */
static bool close_oldest(struct http_proxy *proxy, struct mono by)
{
	struct http_pool *p = &proxy->pool;
	struct http_upstream *own = oldest(p), *u = NULL;

	if (p->shared)
		u = shared_pool_take_oldest(
			p->shared, proxy->loop->index, own ? mono_min(by, own->idle_since) : by);
	if (!u && own && mono_reached(by, own->idle_since))
		u = own;
	if (u)
		http_pool_close(u);
	return u != NULL;
}

static inline void make_room(struct http_proxy *proxy)
{
	const struct http_pool *p = &proxy->pool;

	if (p->n_idle + (p->shared ? shared_pool_count(p->shared, proxy->loop->index) : 0) >=
		p->max)
		close_oldest(proxy, MONO_NEVER);
}

static void schedule_expiry(struct http_proxy *proxy)
{
	struct http_pool *p = &proxy->pool;
	const struct http_upstream *own = oldest(p);
	struct mono since = own ? own->idle_since : MONO_NEVER;

	if (p->shared)
		since = mono_min(since, shared_pool_oldest_since(p->shared, proxy->loop->index));
	if (since.us != MONO_NEVER.us)
		loop_set_timer(proxy->loop, &p->expiry, mono_add_ms(since, IDLE_MS));
}

static void on_expiry(struct timer *t)
{
	struct http_proxy *proxy = container_of(t, struct http_proxy, pool.expiry);
	struct mono by = {loop_now(proxy->loop).us - IDLE_MS * 1000};

	while (close_oldest(proxy, by))
		continue;
	schedule_expiry(proxy);
}

/* Handles a socket event. Any input closes an idle connection, except TLS messages such as session
 * tickets. */
static void on_server(struct watch *watch, unsigned edges)
{
	struct http_upstream *u = container_of(watch, struct http_upstream, link.watch);

	link_note(&u->link, edges);
	if (u->exchange)
		u->exchange->protocol->wake(u->exchange);
	else if ((edges & (POLLER_READ | POLLER_END | POLLER_ERROR)) &&
		 !(u->link.tls && link_is_idle(&u->link)))
		http_pool_close(u);
}

/* --- sharing with other workers --- */

static void share(struct http_upstream *u)
{
	struct http_proxy *proxy = u->proxy;

	if (u->accept_wait) /* left over if the first send took the whole request */
		accept_wait_end(u);
	unlink_idle(u);
	link_unwatch(&u->link, proxy->loop->poller);
	if (!shared_pool_put(proxy->pool.shared, u))
		http_pool_close(u);
}

static void on_handover(struct timer *t)
{
	struct http_handover *h = container_of(t, struct http_handover, timer);
	struct http_upstream *u;

	while ((u = http_pool_oldest(&h->by_age)) != NULL) {
		struct mono due = mono_add_ms(u->idle_since, h->delay_ms);

		if (!mono_reached(loop_now(u->proxy->loop), due))
			return loop_set_timer(u->proxy->loop, t, due);
		share(u);
	}
}

static void handover_init(struct http_handover *h, uint32_t delay_ms)
{
	list_init(&h->by_age);
	timer_init(&h->timer, on_handover);
	h->delay_ms = delay_ms;
}

/* Returns the handover for a connection that is about to join the list `all`. It becomes the spare if the worker
 * has no other for the next request to that server. */
static struct http_handover *choose_handover(const struct http_upstream *u, struct list *all)
{
	const struct http_upstream *other = http_pool_newest(all, u->server_id, &u->to);

	return other && !other->refused_client ? &u->proxy->pool.surplus : &u->proxy->pool.spare;
}

/* Moves a connection from the shared pool to this worker. Returns false if it must be closed. The socket is
 * always tested, because the worker that watches the pool may not have seen a close or stray bytes yet. */
static bool adopt(struct http_proxy *proxy, struct http_upstream *u)
{
	u->proxy = proxy;
	u->link.watch.cb = on_server;
	u->link.readable = false;
	return !is_expired(u) && (!u->link.tls || tls_connect_move(u->link.tls, proxy->loop)) &&
	       link_is_idle(&u->link);
}

/* Works like on_server(), for the shared connections of all workers. */
static void on_shared_input(struct watch *watch, unsigned edges)
{
	struct http_proxy *proxy = container_of(watch, struct http_proxy, pool.shared_input);
	struct list taken;

	(void)edges;
	list_init(&taken);
	shared_pool_take_readable(proxy->pool.shared, &taken);
	list_for_each_safe (it, &taken) {
		struct http_upstream *u = container_of(it, struct http_upstream, of_server);

		if (!u->link.tls || proxy->loop->draining || !adopt(proxy, u)) {
			close_shared(proxy, u);
			continue;
		}
		make_room(proxy);
		share(u);
		schedule_expiry(proxy);
	}
}

/* Returns an open connection from the shared pool, which is in no list, or NULL. */
static struct http_upstream *take_shared(
	struct http_proxy *proxy, uint32_t server, const struct endpoint *to)
{
	struct http_upstream *u;

	while ((u = shared_pool_take(proxy->pool.shared, server, to)) != NULL) {
		if (adopt(proxy, u) && link_watch(&u->link, proxy->loop->poller, false))
			return u;
		http_pool_close(u);
	}
	return NULL;
}

/* --- keeping and taking --- */

/* Tests that the connection is open and has no data after the response. Such data would be taken for
 * the next client's response, and a read that stops exactly at the end of the body does not see it. */
static bool is_clean(const struct http_upstream *u)
{
	return !u->link.ended && !u->link.failed && !u->in &&
	       (!u->link.readable || link_is_idle(&u->link));
}

/* Keeps the connection for its client. It is the last choice of others, who close it instead of using it. */
static void reserve_for_refused(struct http_upstream *u, struct http_conn *c, struct list *all)
{
	if (c->refused)
		http_pool_close(c->refused);
	c->refused = u;
	u->refused_client = c;
	list_add_tail(all->next, &u->of_server);
}

/* Without a handover, the connection stays with this worker. */
static void add_by_age(struct http_upstream *u, struct http_handover *h)
{
	struct http_pool *p = &u->proxy->pool;
	struct loop *loop = u->proxy->loop;

	list_add_tail(h ? &h->by_age : &p->kept, &u->by_age);
	p->n_idle++;
	if (h && !timer_is_set(&h->timer))
		loop_set_timer(loop, &h->timer, mono_add_ms(u->idle_since, h->delay_ms));
	if (!timer_is_set(&p->expiry))
		loop_set_timer(loop, &p->expiry, mono_add_ms(u->idle_since, IDLE_MS));
}

void http_pool_keep(struct http_upstream *u)
{
	struct http_proxy *proxy = u->proxy;
	const struct http_exchange *x = u->exchange;
	struct http_handover *handover = NULL;

	if (u->is_stream) {
		http2_upstream_leave(u);
		return;
	}
	if (x->proxy->binds_upstream)
		u->owner = x->conn;
	u->exchange = NULL;
	u->reused = true;
	u->last_body = u->sent_body;
	u->sent_body = (struct unread_body){0};
	u->sent_head_bytes = 0;
	u->may_hold_body =
		x->status >= 300 && x->request.body.kind != HTTP_BODY_NONE && !x->proxy->is_hop;
	if (!is_clean(u) || is_expired(u) || proxy->loop->draining || proxy->pool.max == 0 ||
		(u->may_hold_body && x->proxy->is_from_proxy && !u->owner) ||
		(u->owner && u->owner->own) || !link_watch(&u->link, proxy->loop->poller, false)) {
		http_pool_close(u);
		return;
	}
	u->link.readable = false;
	make_room(proxy);
	u->idle_since = loop_now(proxy->loop);
	if (u->owner) {
		u->owner->own = u;
	} else if (u->may_hold_body) {
		reserve_for_refused(u, x->conn, idle_list(proxy, u->server_id, &u->to, x));
	} else {
		struct list *all = idle_list(proxy, u->server_id, &u->to, x);

		if (proxy->pool.shared && x->proxy->reuse != REUSE_CLIENT)
			handover = choose_handover(u, all);
		list_add_tail(all, &u->of_server);
	}
	add_by_age(u, handover);
}

/* Returns the best idle connection for the request, or NULL. The caller must use it or close it. */
static struct http_upstream *last_used(struct http_proxy *proxy, uint32_t server,
	const struct endpoint *to, const struct http_exchange *x)
{
	struct http_upstream *u, *shared;

	if (x->conn->own && x->conn->own->server_id == server)
		return x->conn->own;
	if (x->proxy->binds_upstream)
		return NULL;
	if (x->conn->refused && http_upstream_leads_to(x->conn->refused, server, to))
		return x->conn->refused;
	u = http_pool_newest(idle_list(proxy, server, to, x), server, to);
	if ((u && !u->refused_client) || !proxy->pool.shared || x->proxy->reuse == REUSE_CLIENT)
		return u;
	shared = take_shared(proxy, server, to);
	return shared ? shared : u;
}

static _Atomic uint64_t *late_us(const struct http_proxy *proxy, uint32_t server)
{
	return &proxy->loop->load->late_us[server % LOAD_TIMED_SERVERS];
}

void http_pool_note_late(struct http_proxy *proxy, uint32_t server)
{
	atomic_store_explicit(
		late_us(proxy, server), loop_now(proxy->loop).us, memory_order_relaxed);
}

/* Tests whether the server may close the connection without reading a request. A blocked Node.js does
 * so when it resumes, because it runs its idle timers first. A response just before a request became
 * late shows that the server was not blocked, so long polls do not stop reuse under load. Members and
 * connections that belong to one client are exempt. */
static bool may_close_soon(const struct http_upstream *u, const struct http_exchange *x)
{
	struct loop *loop = u->proxy->loop;
	struct mono quiet = mono_add_ms(u->idle_since, QUIET_MS);

	if (!mono_reached(loop_now(loop), quiet) || u->owner || x->proxy->is_hop ||
		x->proxy->reuse == REUSE_CLIENT)
		return false;
	if (u->keep_alive_ms == HTTP_KEEP_ALIVE_UNLIMITED)
		return mono_reached(loop_now(loop), mono_add_ms(u->idle_since, SURE_IDLE_MS));
	/* With a long timeout, a new connection is the greater risk: the backlog may be full. */
	if (u->keep_alive_ms > IDLE_MS)
		return false;
	/* Behind a port forwarder, such a close would pass for a cut-off, and prevent the retry. */
	return x->request.method == HTTP_PUT || x->request.method == HTTP_DELETE ||
	       atomic_load_explicit(late_us(u->proxy, u->server_id), memory_order_relaxed) >=
		       quiet.us;
}

/* Closes pooled connections that have expired, or whose server has changed its address. */
struct http_upstream *http_pool_take(struct http_proxy *proxy, uint32_t server,
	const struct endpoint *to, bool sure, struct http_exchange *x)
{
	struct http_upstream *u;

	while ((u = last_used(proxy, server, to, x)) != NULL) {
		bool is_adopted =
			list_is_empty(&u->by_age); /* then its socket has just been tested */

		if (!endpoint_eq(&u->to, to) || is_expired(u) ||
			(sure && !is_adopted && !link_is_idle(&u->link))) {
			http_pool_close(u);
			continue;
		}
		if ((u->refused_client && u->refused_client != x->conn) ||
			(sure && (may_close_soon(u, x) ||
					 (x->restart.is_enabled && accept_wait_replaces(u, x))))) {
			http_pool_close(u); /* the new connection takes its place */
			return NULL;
		}
		unlink_idle(u);
		u->exchange = x;
		return u;
	}
	return NULL;
}

/* --- new connections --- */

struct http_upstream *http_pool_connect(struct http_proxy *proxy, uint32_t server,
	const struct endpoint *to, struct span proxy_header, struct http_exchange *x,
	int *ret_error)
{
	struct http_upstream *u = malloc(sizeof(*u));

	*ret_error = ENOMEM;
	if (!u)
		return NULL;

	*u = (struct http_upstream){.proxy = proxy,
		.exchange = x,
		.server_id = server,
		.backend = x->assigned.backend,
		.to = *to};
	u->keep_alive_ms = HTTP_KEEP_ALIVE_UNLIMITED;
	list_init(&u->of_server);
	list_init(&u->by_age);
	*ret_error = connector_open_link(proxy->dispatcher->connector, to, TLS_ALPN_HTTP1,
		proxy_header, &u->link, on_server);
	if (*ret_error == 0)
		return u;
	free(u);
	return NULL;
}

/* --- setup and teardown --- */

static unsigned idle_max(const struct loop *loop)
{
	struct rlimit limit;
	rlim_t max;

	if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
		return 0;
	max = limit.rlim_cur / (IDLE_SHARE * loop->config->workers);
	return max < IDLE_MAX ? (unsigned)max : IDLE_MAX;
}

/* One worker is enough to notice that a server has closed a shared connection. */
static bool watch_shared(struct http_proxy *proxy)
{
	struct http_pool *p = &proxy->pool;

	if (!p->shared || proxy->loop->index != 0)
		return true;
	p->shared_input.fd = shared_pool_fd(p->shared);
	return poller_watch(proxy->loop->poller, &p->shared_input, false);
}

struct http_proxy *http_proxy_new(struct dispatcher *dispatcher, struct shared_pool *shared)
{
	struct http_proxy *proxy = calloc(1, sizeof(*proxy));

	if (!proxy)
		return NULL;
	proxy->loop = dispatcher->loop;
	proxy->dispatcher = dispatcher;
	proxy->pool.max = idle_max(proxy->loop);
	proxy->pool.shared = shared;
	proxy->pool.shared_input = (struct watch){.cb = on_shared_input, .fd = -1};
	proxy->pool.lists =
		calloc(http_pool_n_lists(proxy->loop->counters->max_servers), sizeof(struct list));
	handover_init(
		&proxy->pool.spare, proxy->loop->index < SPARE_WORKERS_MAX ? SPARE_MS : SURPLUS_MS);
	handover_init(&proxy->pool.surplus, SURPLUS_MS);
	list_init(&proxy->pool.kept);
	timer_init(&proxy->pool.expiry, on_expiry);
	if (proxy->pool.lists && http2_upstreams_init(proxy) && watch_shared(proxy))
		return proxy;
	http_proxy_free(proxy);
	return NULL;
}

void http_proxy_free(struct http_proxy *proxy)
{
	if (!proxy)
		return;
	http_pool_drop(proxy, UINT32_MAX);
	http2_upstreams_release(proxy);
	accept_poll_free(proxy);
	poller_remove(proxy->loop->poller, &proxy->pool.shared_input);
	loop_stop_timer(proxy->loop, &proxy->pool.expiry);
	loop_stop_timer(proxy->loop, &proxy->pool.spare.timer);
	loop_stop_timer(proxy->loop, &proxy->pool.surplus.timer);
	free(proxy->pool.lists);
	free(proxy);
}
