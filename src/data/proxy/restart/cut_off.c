#include "data/proxy/restart/cut_off.h"

#include "data/proxy/attempt.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/pool.h"

#include <errno.h>

/* An earlier close may have crossed the request on its way to the server. */
enum { HELD_MS = 2000 };

/* A blocked Node.js runs its idle timers first when it resumes, and so closes a connection without reading the
 * request. The kernel then sends a reset, but a port forwarder such as docker-proxy turns that into an orderly
 * close. */
static bool may_be_idle_close(const struct http_upstream *u)
{
	return u->reused && !u->is_stream &&
	       mono_reached(loop_now(u->proxy->loop), mono_add_ms(u->idle_since, u->keep_alive_ms));
}

bool cut_off_has_happened(const struct http_exchange *x, int error)
{
	struct http_upstream *u = x->proxy->upstream;

	if (!u || !u->connected || error != ECONNRESET || !x->request_body.done ||
		!mono_reached(loop_now(x->conn->loop), mono_add_ms(x->active, HELD_MS)) ||
		http2_upstream_refused(u))
		return false;
	/* A reset means that the server has not read the request. */
	return !(u->is_stream ? http2_upstream_link(u) : &u->link)->failed &&
	       !(http_method_is_safe(x->request.method) && may_be_idle_close(u));
}

static _Atomic uint64_t *refused_us(const struct http_exchange *x)
{
	return &x->conn->loop->load->refused_us[x->assigned.server_id % LOAD_TIMED_SERVERS];
}

void cut_off_note_connect(const struct http_exchange *x, int error)
{
	if (error == ECONNREFUSED || error == ENOENT || error == EHOSTUNREACH)
		atomic_store_explicit(
			refused_us(x), loop_now(x->conn->loop).us, memory_order_relaxed);
}

bool cut_off_has_restarted(const struct http_exchange *x)
{
	return atomic_load_explicit(refused_us(x), memory_order_relaxed) >
	       x->proxy->cut_off_sent_at.us;
}

enum http_proxy_state cut_off_await_connect(struct http_exchange *x)
{
	struct proxy_request *p = x->proxy;
	struct link *link = &p->upstream->link;
	ssize_t result = p->awaits_exit ? 0 : link_send(link, span_str(""));

	if (result == 0 && !x->restart.is_enabled)
		return http_proxy_give_up(x, 502, END_SERVER_RESET, NULL);
	if (result == 0 && (link->ended || link->failed))
		result = -ECONNREFUSED;
	if (result != 0 && result != -EAGAIN)
		return http_proxy_connect_failed(x, (int)-result);
	p->awaits_exit = result == 0;
	if (!x->protocol->watch(x) || !link_watch(link, x->conn->loop->poller, !p->awaits_exit))
		return http_proxy_give_up(x, 503, END_NO_MEMORY, NULL);
	return HTTP_PROXY_WAIT;
}
