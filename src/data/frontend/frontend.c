#include "data/frontend/frontend.h"

#include "data/http/conn.h"
#include "data/io/loop.h"
#include "data/middleware/variables.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/members/hop.h"
#include "data/proxy/members/spread.h"
#include "data/proxy/pool.h"
#include "data/proxy/proxy.h"
#include "runtime/message.h"

#include <stdlib.h>

/* --- scheduling --- */

void frontend_run_scheduled(struct http *h)
{
	list_add_tail(&h->run_queue, &h->mark);
	while (h->run_queue.next != &h->mark) {
		struct http_conn *c = container_of(h->run_queue.next, struct http_conn, scheduled);

		list_del(&c->scheduled);
		counter_add(&h->loop->counters->steps, 1);
		if (c->wants_goaway && c->mux) {
			c->wants_goaway = false;
			http_conn_schedule(c);
			c->ops->drain(c, END_SERVER_SHUTDOWN);
		} else {
			http_conn_drive(c);
		}
	}
	list_del(&h->mark);
	http2_upstream_run_scheduled(h->proxy);
}

/* --- setup and teardown --- */

struct http *frontend_new(
	struct loop *loop, struct http_proxy *proxy, void *const *middleware_shared)
{
	struct http *h = calloc(1, sizeof(*h));

	if (!h)
		return NULL;
	h->loop = loop;
	h->proxy = proxy;
	h->middleware_shared = middleware_shared;
	h->start_proxy = http_proxy_handle;
	h->divert = hop_divert;
	h->spread = spread_begin;
	h->hash_key = request_hash_key;
	h->awaits_client = http_proxy_awaits_client;
	h->evict = http_proxy_evict;
	list_init(&h->conns);
	list_init(&h->run_queue);
	list_init(&h->free);
	return h;
}

/* Tests whether an exchange survives the loss of a server, because it is redispatched or gets 502. */
static bool survives_server(struct http_exchange *x, const void *command)
{
	const struct worker_command *o = command;

	return !x->assigned.holds_slot || x->assigned.server_id != o->server ||
	       http_proxy_lose_server(x, o->reason);
}

void frontend_close(struct http *h, const struct worker_command *o)
{
	if (o->kind == WORKER_CLOSE_SERVER) {
		http_pool_drop(h->proxy, o->server);
		http2_upstream_drop(h->proxy, o->server);
	}
	list_for_each_safe (it, &h->conns) {
		struct http_conn *c = container_of(it, struct http_conn, open);

		if (o->kind == WORKER_CLOSE_SERVER)
			c->ops->filter(c, survives_server, o, o->reason);
		else if (http_conn_matches(c, o))
			http_conn_finish(c, o->reason);
	}
}

void frontend_drain(struct http *h, bool idle_may_stay)
{
	h->idle_may_stay = idle_may_stay;
	http_pool_drop(h->proxy, UINT32_MAX);
	http2_upstream_drop_idle(h->proxy);
	list_for_each_safe (it, &h->conns) {
		struct http_conn *c = container_of(it, struct http_conn, open);

		c->ops->drain(c, END_STOPPING);
	}
}

void frontend_trim(struct http *h)
{
	list_for_each_safe (it, &h->free)
		free(container_of(it, struct http_conn, open));
	list_init(&h->free);
}

void frontend_free(struct http *h)
{
	const struct worker_command all = {.kind = WORKER_CLOSE_ALL, .reason = END_STOPPING};

	if (!h)
		return;
	frontend_close(h, &all);
	frontend_trim(h);
	free(h);
}
