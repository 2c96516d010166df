#include "data/proxy/unreachable.h"

#include "data/proxy/http2_upstream.h"
#include "data/proxy/members/hop.h"
#include "net/stream.h"
#include "net/transport.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
	MOVE_MS = 5000,
	FAIL_MS = 30000, /* a request that cannot move outlasts a short outage */
	CONNECT_MIN_MS = 2000,
	REVIEW_MS = 1000,
};

/* A connect that only tests whether the server is reachable. */
struct connect_probe {
	struct link link;
	struct poller *poller;
	struct mono deadline; /* MONO_NEVER: it has succeeded */
};

/* Closes at once, because an idle connection would block a server that has one worker. */
static void on_probe(struct watch *watch, unsigned edges)
{
	struct connect_probe *p = container_of(watch, struct connect_probe, link.watch);

	if (!(edges & POLLER_ERROR))
		p->deadline = MONO_NEVER;
	link_close(&p->link, p->poller);
}

void unreachable_release(struct http_upstream *u)
{
	if (u->probe)
		link_close(&u->probe->link, u->probe->poller);
	free(u->probe);
	u->probe = NULL;
}

/* Leaves u->probe NULL after a local failure, which proves nothing about the server. */
static void start_probe(const struct http_exchange *x, struct http_upstream *u)
{
	const struct endpoint to = {.addr = u->is_stream ? *http2_upstream_addr(u) : u->to.addr,
		.source = proxy_backend(x)->source};
	uint64_t timeout_ms = MAX(http_exchange_timeouts(x)->connect_ms, CONNECT_MIN_MS);
	struct connect_probe *p = malloc(sizeof(*p));
	int fd;

	if (!p)
		return;
	u->probe = p;
	fd = connector_open(u->proxy->dispatcher->connector, &to, NULL);
	link_init(&p->link, MAX(fd, -1), on_probe);
	p->poller = u->proxy->loop->poller;
	p->deadline = mono_add_ms(loop_now(u->proxy->loop), timeout_ms);
	if (fd == -EHOSTUNREACH || fd == -ENETUNREACH)
		return;
	if (fd < 0 || !link_watch(&p->link, p->poller, true))
		unreachable_release(u);
}

/* Tests whether the request only reads, and another server or member could take it. */
static bool can_move(struct http_exchange *x)
{
	const struct snapshot_backend *b =
		&loop_snapshot(x->conn->loop)->backends[x->assigned.backend];
	struct proxy_request *p = x->proxy;

	if ((x->request.method != HTTP_GET && x->request.method != HTTP_HEAD) || !p->replayable ||
		p->interim_bytes > 0 || !dispatch_can_retry(&p->dispatch, proxy_backend(x)))
		return false;
	for (size_t i = 0; !b->failing_open && i < b->backups_end; i++)
		if (b->servers[i].id != x->assigned.server_id)
			return true;
	return hop_has_usable_member(x);
}

struct mono unreachable_review(struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;
	int fd = (u->is_stream ? http2_upstream_link(u) : &u->link)->watch.fd;
	struct mono now = loop_now(x->conn->loop), due = mono_add_ms(x->active, MOVE_MS);
	enum transport_delivery delivery;
	bool may_fail;

	if (!u->connected)
		return MONO_NEVER;
	if (!mono_reached(now, due)) {
		unreachable_release(u);
		return due;
	}
	delivery = transport_read_delivery(fd, MOVE_MS);
	may_fail = proxy_backend(x)->on_down != ON_GONE_KEEP &&
		   mono_reached(now, mono_add_ms(x->active, FAIL_MS));
	if (delivery != TRANSPORT_UNANSWERED || !(may_fail || can_move(x))) {
		unreachable_release(u);
	} else if (!u->probe) {
		start_probe(x, u);
	} else if (mono_reached(now, u->probe->deadline)) {
		http_pool_drop(u->proxy, u->server_id);
		http2_upstream_drop(u->proxy, u->server_id);
		if (u->is_stream && !may_fail)
			http2_upstream_abort(u);
		else /* also discards the bytes, so that they never arrive late */
			stream_disconnect(fd);
	}
	return delivery == TRANSPORT_DELIVERED ? MONO_NEVER : mono_add_ms(now, REVIEW_MS);
}
