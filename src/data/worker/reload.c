#include "data/worker/reload.h"

#include "data/http/conn.h"
#include "data/http/reload.h"
#include "data/io/tls.h"
#include "data/stream/routing.h"
#include "data/worker/internal.h"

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

static bool renew_exchange(struct http_exchange *x, const void *arg)
{
	(void)arg;
	return http_reload_exchange(x);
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
	w->http->wants_renewal = false;
	w->renews = w->renews_quic = true;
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
