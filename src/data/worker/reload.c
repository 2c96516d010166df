#include "data/worker/reload.h"

#include "data/http/chain.h"
#include "data/http/conn.h"
#include "data/http/exchange.h"
#include "data/io/tls.h"
#include "data/stream/routing.h"
#include "data/worker/internal.h"
#include "runtime/route.h"

enum { STEP_US = 500 };

/* Migrates an established TCP connection. Connections in other steps are not routed yet, migrate
 * before they get a server, or are about to end. */
static bool renew_one(struct conn *c, void *arg)
{
	(void)arg;
	if ((c->step == STEP_PUMP || c->step == STEP_MIRRORED) && !conn_migrate(c))
		conn_finish(c, END_SERVER_SHUTDOWN);
	return true;
}

/* Moves a request to the new configuration where possible. Returns false if it must end. */
static bool renew_exchange(struct http_exchange *x, const void *arg)
{
	struct loop *loop = x->conn->loop;
	const struct generation *g = loop_newest(loop);
	const struct config_listener *l = generation_listener(g, x->conn->listener);
	const struct config_backend *backend;
	int route;

	(void)arg;
	if (l && x->peer_node && !x->conn->hop && x->status != 0) /* another member serves it */
		pins_renew(&loop->pins, &x->pin);
	if (x->pin == loop->pins.newest || x->route < 0 || x->assigned.backend == UINT16_MAX ||
		(x->phase != HTTP_PHASE_EXCHANGE && x->phase != HTTP_PHASE_TUNNEL))
		return true;
	route = route_successor(
		g, l, &http_exchange_listener(x)->routes[x->route], x->assigned.backend);
	if (route == ROUTE_EDITED)
		return true; /* finish on the old route */
	if (route >= 0) {
		if (!http_chain_rebind(x, http_chain_of(g, x->conn->listener, route)))
			return true; /* finish with the old middleware */
		x->route = (int16_t)route;
		pins_renew(&loop->pins, &x->pin);
		return true;
	}
	backend = http_exchange_generation(x)->backends[x->assigned.backend];
	return backend->on_removed != ON_GONE_CLOSE;
}

static void renew_http_conn(struct http_conn *c)
{
	if (!c->ops->filter(c, renew_exchange, NULL, END_SERVER_SHUTDOWN))
		return;
	if (!generation_listener(loop_newest(c->loop), c->listener)) {
		c->ops->drain(c, END_SERVER_SHUTDOWN);
		return;
	}
	pins_renew(&c->loop->pins, &c->pin);
	if (c->link.tls)
		tls_renew(c->link.tls);
}

/* Visits a batch of HTTP connections, and moves each to the end of the list. renew_left is an upper
 * bound, because connections may have ended meanwhile. Returns true if some remain. */
static bool walk_http(struct worker *w)
{
	struct http *h = w->http;

	for (unsigned i = 0; i < CONN_TABLE_STEP && !list_is_empty(&h->conns); i++) {
		struct http_conn *c = container_of(h->conns.next, struct http_conn, open);

		if (h->renew_left == 0)
			return false;
		h->renew_left--;
		list_del(&c->open);
		list_add_tail(&h->conns, &c->open);
		renew_http_conn(c);
	}
	if (list_is_empty(&h->conns))
		h->renew_left = 0;
	return h->renew_left > 0;
}

void worker_reload_begin(struct worker *w)
{
	conn_table_walk_begin(&w->streams.conns);
	w->http->renew_left = w->http->open;
	w->renews_quic = true;
}

bool worker_reload_step(struct worker *w)
{
	struct mono began = mono_now();
	bool more;

	if (w->renews_quic)
		quic_proxy_reload(&w->quic_proxy);
	w->renews_quic = false;
	do {
		more = conn_table_walk(&w->streams.conns, renew_one, NULL);
		more |= walk_http(w);
	} while (more && mono_diff_us(began, mono_now()) < STEP_US);
	return more;
}
