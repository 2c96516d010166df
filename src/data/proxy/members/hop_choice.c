#include "data/proxy/members/hop_choice.h"

#include "data/http/sticky_cookies.h"
#include "proxyproto/hop_header.h"

enum { FAILURE_MS = 1000, EXCLUDED_MAX = 2 * PROXY_FAILURES_MAX };

void hop_note_failure(struct http_proxy *proxy, uint64_t key)
{
	struct proxy_failure *at = proxy->failures;

	/* Reuses the entry of this key, or else the one that expires first. */
	for (struct proxy_failure *f = at; f < proxy->failures + PROXY_FAILURES_MAX; f++)
		if (at->key != key && (f->key == key || f->until.us < at->until.us))
			at = f;
	proxy->failures_until = mono_add_ms(loop_now(proxy->loop), FAILURE_MS);
	*at = (struct proxy_failure){key, proxy->failures_until};
}

bool hop_has_failed(struct http_proxy *proxy, uint64_t key)
{
	for (size_t i = 0; i < PROXY_FAILURES_MAX; i++)
		if (proxy->failures[i].key == key)
			return !mono_reached(loop_now(proxy->loop), proxy->failures[i].until);
	return false;
}

_Static_assert((int)FORWARDING_COOKIES_MAX == STICKY_COOKIES_MAX, "both size the same list");

enum hop_cookie hop_read_cookie(const struct match_input *in, const struct config_backend *b)
{
	const struct forwarding *f = forwarding_of(in->snapshot);
	struct span all[FORWARDING_COOKIES_MAX];

	if (!in->snapshot->sticky || sticky_cookies_list(in->head, in->bytes, b, all) == 0)
		return HOP_COOKIE_NONE;
	for (size_t i = 0; i < f->n_nodes; i++)
		if (f->nodes[i].forwards &&
			sticky_names_node(in->snapshot->sticky, all[0], f->nodes[i].id))
			return f->nodes[i].is_self ? HOP_COOKIE_LOCAL : HOP_COOKIE_OTHER;
	return HOP_COOKIE_LOCAL;
}

bool hop_keeps_cookie(const struct match_input *in, const struct snapshot_backend *b)
{
	struct span all[FORWARDING_COOKIES_MAX];
	size_t n = sticky_cookies_list(in->head, in->bytes, b->conf, all);
	struct sticky_contents place;

	for (size_t i = 0; i < n; i++)
		if (sticky_cookies_open(in->snapshot->sticky, b->conf, all[i], &place))
			return snapshot_keeps_cookie(
				b, place.server, outlier_host_id(in->request->host.host));
	return false;
}

static struct forwarding_arrival arrival_of(
	struct http_conn *c, const struct forwarding_listener *own, char sni[HOSTNAME_SIZE])
{
	struct forwarding_arrival a = {.listener = own, .is_relayed = c->via.family != AF_UNSPEC};
	int n = c->link.tls ? hostname_normalize(tls_name(c->link.tls), sni) : 0;

	if (c->local.family == AF_UNSPEC)
		link_local(&c->link, &c->local);
	a.sni = span_of(sni, n > 0 ? (size_t)n : 0);
	a.peer = a.is_relayed ? c->via : c->client;
	a.local = a.destination = c->local;
	/* A PROXY header has replaced c->local, so only the socket shows whether the peer used a
	 * VIP or a public address. The clients of an inner listener have used the address of the outer one. */
	if (a.is_relayed && own && !own->is_inner && own->node->vips.n + own->public_binds.n > 0 &&
		c->ops->socket(c, &a.local) < 0)
		a.local = (struct addr){.family = AF_UNSPEC};
	return a;
}

bool hop_is_spread(struct http_exchange *x)
{
	const struct forwarding *f = forwarding_of(loop_snapshot(x->conn->loop));
	const struct forwarding_listener *own =
		f ? forwarding_own_listener(f, http_exchange_listener(x)->name) : NULL;
	struct forwarding_arrival arrival;
	char sni[HOSTNAME_SIZE];

	if (!own)
		return false;
	arrival = arrival_of(x->conn, own, sni);
	return forwarding_is_behind_balancer(f, &arrival) &&
	       forwarding_is_spread(f, own, arrival.sni);
}

const struct config_backend *hop_cookie_backend(
	const struct match_input *in, const struct config_route *r)
{
	const struct generation *g = in->generation;
	struct span all[FORWARDING_COOKIES_MAX];

	if (!r || !config_route_has_backends(r))
		return NULL;
	for (size_t i = 0; r->split && i < r->split->n_shares; i++) {
		const struct config_backend *b =
			g->backends[generation_backend_slot(g, config_route_backend(r, i))];

		if (b->sticky.cookie && sticky_cookies_list(in->head, in->bytes, b, all) > 0)
			return b;
	}
	return g->backends[generation_backend_slot(g, r->backend)];
}

/* The result borrows `sni`. */
static struct forwarding_request request_of(struct http_exchange *x, struct match_input *in,
	const struct config_route *route, char sni[HOSTNAME_SIZE])
{
	const struct config_listener *l = http_exchange_listener(x);
	struct forwarding_request r = {.own = {in->snapshot, l, route, in},
		.arrival = arrival_of(x->conn,
			forwarding_own_listener(forwarding_of(in->snapshot), l->name), sni),
		.wanted = x->spread.to};

	r.n_cookies =
		sticky_cookies_list(in->head, in->bytes, hop_cookie_backend(in, route), r.cookies);
	return r;
}

struct forwarding_choice hop_list_copies(struct http_exchange *x, struct match_input *in,
	const struct config_route *route, const uint64_t *tried, size_t n_tried,
	struct forwarding_copies *ret)
{
	char sni[HOSTNAME_SIZE];
	struct forwarding_request r = request_of(x, in, route, sni);

	r.excluded = tried;
	r.n_excluded = n_tried;
	r.copies = ret;
	ret->n = 0;
	return forwarding_choose(forwarding_of(in->snapshot), &r);
}

/* Returns the lowest `retries` of the local route's backends and the member's. A member announces
 * only whether its setting is 0, and enforces any other value itself. */
static uint8_t retries_of(
	const struct generation *g, const struct config_route *r, const struct forwarding_choice *m)
{
	unsigned retries = m->has_no_retries ? 0 : HOP_ANY_RETRIES;

	for (size_t i = 0; r && !m->is_foreign && i < config_route_n_backends(r); i++) {
		const struct config_backend *b =
			g->backends[generation_backend_slot(g, config_route_backend(r, i))];

		retries = b->retries < retries ? b->retries : retries;
	}
	return (uint8_t)retries;
}

/* Tests whether the request would get an error or lose its session if it left this member. */
static bool needs_member(const struct forwarding_request *r, const struct forwarding_choice *m)
{
	const struct own_request *own = &r->own;
	struct forwarding_copy copy = {0};

	if (r->wanted && own->route && !m->is_foreign && !m->is_left_out)
		copy = forwarding_own_copy(own->snapshot, own->in->generation, own->route);
	return m->is_sticky ||
	       (m->n_usable == m->is_usable && (copy.servers == 0 || copy.share == 0));
}

struct hop_choice hop_choose(struct http_exchange *x, struct match_input *in,
	const struct config_route *route, const uint64_t *tried, size_t n_tried)
{
	const struct forwarding *f = forwarding_of(in->snapshot);
	const struct config_listener *l = http_exchange_listener(x);
	struct http_proxy *proxy = x->conn->http->proxy;
	uint64_t excluded[EXCLUDED_MAX];
	struct forwarding_request r;
	struct hop_choice choice = {0};
	char sni[HOSTNAME_SIZE];
	bool may_skip;

	if (!f)
		return choice;
	r = request_of(x, in, route, sni);
	r.excluded = excluded;
	for (; r.n_excluded < n_tried && r.n_excluded < PROXY_FAILURES_MAX; r.n_excluded++)
		excluded[r.n_excluded] = tried[r.n_excluded];
	choice.member = forwarding_choose(f, &r);
	/* A member to which a connect has just failed is skipped only for one with a usable server.
	 * It still counts as a candidate, so that the other is not told that it is the last
	 * resort. After a gap in the link, the failure is no reason to end a sticky session. */
	may_skip = !r.wanted &&
		   !(choice.member.is_sticky && hop_expects_gaps(x, choice.member.to->node->id));
	while (may_skip && choice.member.n_candidates > 1 && r.n_excluded < EXCLUDED_MAX &&
		hop_has_failed(proxy, choice.member.to->node->id)) {
		struct forwarding_choice next;

		excluded[r.n_excluded++] = choice.member.to->node->id;
		next = forwarding_choose(f, &r);
		if (!next.is_usable)
			break;
		next.n_candidates = choice.member.n_candidates;
		choice.member = next;
	}
	choice.is_needed = choice.member.to && hop_expects_gaps(x, choice.member.to->node->id) &&
			   needs_member(&r, &choice.member);
	choice.retries = retries_of(in->generation, route, &choice.member);
	if (x->deliveries > choice.retries)
		choice.member.to = NULL;
	/* A balancer cannot see the cookie, so a new connection would not help a sticky client. */
	choice.retires = choice.member.to && !choice.member.is_sticky && !r.wanted &&
			 snapshot_is_served_elsewhere(in->snapshot, l->name, &in->host) &&
			 forwarding_is_behind_balancer(f, &r.arrival);
	return choice;
}

bool hop_is_up_elsewhere(
	struct http_exchange *x, struct match_input *in, const struct config_route *route)
{
	const struct forwarding *f = forwarding_of(in->snapshot);
	const struct config_listener *l = http_exchange_listener(x);
	const struct forwarding_listener *own = forwarding_own_listener(f, l->name);
	uint64_t down[FORWARDING_NODES_MAX];
	struct forwarding_request r = {.own = {in->snapshot, l, route, in}, .excluded = down};
	char sni[HOSTNAME_SIZE];

	r.arrival = arrival_of(x->conn, own, sni);
	if (!own || !forwarding_is_marked(f, &r.arrival, own, in->host, true))
		return false;
	while (r.n_excluded < f->n_nodes) {
		struct forwarding_choice other = forwarding_choose(f, &r);

		if (!other.to || !other.is_usable)
			return false;
		if (forwarding_is_marked(f, &r.arrival, other.to, in->host, false))
			return true;
		down[r.n_excluded++] = other.to->node->id;
	}
	return false;
}
