#include "data/proxy/slow_handshake.h"

#include "config/handshake.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/members/hop.h"
#include "data/proxy/members/hop_choice.h"

bool slow_handshake_may_extend(const struct http_exchange *x)
{
	struct http_upstream *u = x->proxy->upstream;
	const struct link *link = u->is_stream ? http2_upstream_link(u) : &u->link;

	return !http_exchange_timeouts(x)->has_connect && link->tls &&
	       tls_connect_awaits_server(link->tls);
}

bool slow_handshake_should_leave(struct http_exchange *x)
{
	struct loop *loop = x->conn->loop;
	const struct snapshot_backend *b = &loop_snapshot(loop)->backends[x->assigned.backend];
	const struct snapshot_server *s = assignment_server(&x->assigned, loop);
	struct dispatch *d = &x->proxy->dispatch;

	/* A server that has never passed its check may not speak TLS at all. */
	if (!s || s->never_passed)
		return true;
	if (dispatch_can_retry(d, proxy_backend(x)) &&
		balancer_may_move(loop, x->assigned.backend, &d->choice, s))
		return true;
	return hop_has_usable_member(x) &&
	       (b->failing_open || outlier_leaves(&s->ejection.leavers, d->choice.host_id) ||
		       (hop_is_spread(x) && !balancer_binds(b, &d->choice, s)));
}

bool slow_handshake_keeps_others(const struct http_exchange *x)
{
	const struct snapshot_backend *b;

	if (!x->proxy->upstream || x->proxy->upstream->handshake_s == 0)
		return false;
	b = &loop_snapshot(x->conn->loop)->backends[x->assigned.backend];
	return b->backups_end <= 1 || config_keeps_clients(b->conf, b->route_algos);
}
