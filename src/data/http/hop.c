#include "data/http/hop.h"

#include "base/wire.h"
#include "config/middleware/type.h"
#include "config/routing/nodes.h"
#include "data/http/chain.h"
#include "data/http/respond.h"
#include "data/io/tls_hop.h"
#include "runtime/forwarding/choice.h"
#include "runtime/forwarding/cover.h"
#include "runtime/forwarding/rank.h"
#include "runtime/forwarding/reach.h"
#include "runtime/route.h"

#include <sodium.h>

static struct addr address_of(const struct hop_address *a)
{
	struct addr addr = addr_from_ipv6(a->ip, 0);

	addr.port = a->port;
	return addr;
}

static bool is_named(const struct config_listener *l, const struct hop_header *h)
{
	return l && l->mode == MODE_HTTP && !l->tls == !(h->flags & HOP_SECURE) &&
	       strcmp(l->name, h->listener) == 0;
}

/* Moves the connection to the header's listener. Returns false if there is none. */
static bool enter_listener(struct http_conn *c, const struct hop_header *h)
{
	const struct generation *g = loop_newest(c->loop);
	uint16_t slot = c->listener;

	if (!is_named(generation_listener(g, slot), h))
		for (slot = 0; !is_named(generation_listener(g, slot), h); slot++)
			if (slot >= g->n_listeners)
				return false;
	c->listener = slot;
	pins_renew(&c->loop->pins, &c->pin);
	return true;
}

enum http_hop_result http_hop_read_header(struct http_conn *c)
{
	const struct forwarding *f = forwarding_of(loop_snapshot(c->loop));
	struct hop_header *h = &c->hop->header;
	uint64_t from = h->from, connection = h->connection;
	struct addr client = c->client, local = c->local;
	uint16_t listener = c->listener;
	int n = hop_header_parse(http_buffer_held(c->in), h);

	if (n == 0)
		return HTTP_HOP_MORE;
	/* The key is checked for each request, or a pooled connection would outlive its removal. */
	if (n < 0 || !tls_hop_has_current_key(c->link.tls))
		return HTTP_HOP_BAD;
	http_buffer_take(http_conn_pool(c), &c->in, (size_t)n);
	c->hop->has_asked_body = false;
	c->client = address_of(&h->client);
	c->local = address_of(&h->local);
	c->hop->is_foreign = h->to != f->self || !enter_listener(c, h) ||
			     forwarding_is_barred(f, h->listener, &c->local);
	c->is_secure_hop = h->flags & HOP_SECURE;
	if (h->from == from && h->connection == connection && c->listener == listener &&
		addr_eq(&c->client, &client) && addr_eq(&c->local, &local))
		return HTTP_HOP_SAME_CLIENT;
	/* These caches would put the previous client's address into this request's headers. */
	c->client_text[0] = '\0';
	c->forwarded.n_lines = 0;
	return HTTP_HOP_NEW_CLIENT;
}

static bool put_signal(struct http_exchange *x, enum hop_signal signal)
{
	const uint8_t byte = (uint8_t)signal;

	if (!http_buffer_reserve(http_conn_pool(x->conn), &x->out, 1))
		return false;
	http_buffer_put(x->out, span_of(&byte, 1));
	return true;
}

static uint64_t hash_text(uint64_t hash, const char *text)
{
	uint8_t key[crypto_shorthash_KEYBYTES] = {0}, out[crypto_shorthash_BYTES];
	struct wire_writer w = wire_write(key, sizeof(key));
	struct wire_reader r = wire_read(span_of(out, sizeof(out)));

	wire_put_u64(&w, hash);
	crypto_shorthash(out, (const uint8_t *)(text ? text : ""), text ? strlen(text) : 0, key);
	return wire_u64(&r);
}

/* Like the shared stores, this identifies a limit by its name, or by its route if it has no
 * name. */
uint64_t http_hop_limit_id(const struct http_exchange *x, const struct config_request_limit *limit)
{
	const struct config_listener *l = http_exchange_listener(x);
	uint64_t id = hash_text((uint64_t)limit->rate.store << 8 | limit->by, limit->header);
	const struct config_route *r;

	if (limit->name)
		return hash_text(id, limit->name);
	r = config_route_counting(&l->routes[x->route], &limit->rate);
	id = hash_text(hash_text(id, l->name), r->n_names > 0 ? r->names[0] : NULL);
	return hash_text(hash_text(id + r->exact, r->path), r->selector);
}

void http_hop_list_limits(const struct http_exchange *x, struct hop_limits *list)
{
	const struct http_chain *chain =
		http_chain_of(http_exchange_generation(x), x->listener, x->route);

	for (size_t i = 0; i < chain->n_steps; i++) {
		const struct http_chain_step *step = &chain->steps[i];

		if (config_middleware_types[step->shared_index] == &config_rate_limit_type &&
			step->group->limit.rate.store != LIMIT_LOCAL)
			hop_limits_add(list, http_hop_limit_id(x, &step->group->limit));
	}
}

/* Tells the sender which shared rate limits have counted the request, so that the next node skips
 * them. If memory is short, that node counts the request again. */
static void report_limits(struct http_exchange *x)
{
	struct hop_limits list = {0};
	uint8_t bytes[HOP_LIMITS_MAX * HOP_COUNTED_BYTES];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));

	http_hop_list_limits(x, &list);
	for (size_t i = 0; i < list.n; i++) {
		wire_put_u8(&w, HOP_COUNTED);
		wire_put_u64(&w, list.ids[i]);
	}
	if (list.n > 0 && http_buffer_reserve(http_conn_pool(x->conn), &x->out, wire_written(&w)))
		http_buffer_put(x->out, span_of(bytes, wire_written(&w)));
}

void http_hop_decline(struct http_exchange *x, enum end_reason reason)
{
	const struct hop_header *h = &x->conn->hop->header;
	bool is_draining = x->conn->loop->draining;

	http_exchange_enter(x, HTTP_PHASE_LOCAL);
	x->reason = (uint8_t)reason;
	/* The unread rest of a body could not be told from the next header. */
	x->closes |= is_draining || x->request.body.kind != HTTP_BODY_NONE;
	if (x->chain)
		report_limits(x);
	/* `retries` applies to all nodes together, so the sender learns of each delivery made
	 * here. */
	for (unsigned i = h->terms.deliveries; i < x->deliveries; i++)
		put_signal(x, HOP_DELIVERED);
	if (put_signal(x, is_draining ? HOP_CLOSING : HOP_DECLINED))
		x->status = 503;
}

bool http_hop_admit(struct http_exchange *x)
{
	struct http_conn *c = x->conn;
	enum end_reason refused = END_NONE;
	uint8_t visitor[16];
	uint64_t source;

	x->peer_node = c->hop->header.from;
	x->deliveries = c->hop->header.terms.deliveries;
	x->spread.is_received = x->spread.is_counted = c->hop->header.flags & HOP_SPREAD;
	/* Both nodes must derive the same client from client_address. Otherwise this node's access rules
	 * would check another address than the sender's, and could admit a client that those
	 * refuse. */
	addr_to_ipv6(&x->client, visitor);
	if (c->hop->is_foreign || memcmp(visitor, c->hop->header.visitor, sizeof(visitor)) != 0) {
		http_hop_decline(x, END_MISDIRECTED);
		return false;
	}
	counter_add(&c->loop->counters->forwarded_in, 1);
	/* The connection limits count a client's connection only with its first forwarded request.
	 * The count is released at once, because this node never learns when that connection
	 * closes. */
	if (c->hop->header.flags & HOP_NEW_CONNECTION) {
		refused = admission_enter(c->loop, c->listener, &c->client, &source);
		admission_leave(c->loop, source);
	} else if (snapshot_is_banned(loop_snapshot(c->loop), &c->client)) {
		refused = END_BANNED;
	} else if (!listener_allows(c->loop, c->listener, &c->client)) {
		refused = END_SOURCE_REFUSED;
	}
	if (refused == END_BANNED || refused == END_SOURCE_REFUSED)
		http_exchange_refuse(x, 403, refused, NULL);
	else if (refused != END_NONE)
		http_respond_too_many(x, refused, 0);
	return refused == END_NONE;
}

bool http_hop_should_return(const struct http_exchange *x, struct span host, int route)
{
	const struct config_listener *l = http_exchange_listener(x);
	const struct snapshot *v = loop_snapshot(x->conn->loop);
	const struct config_route *r = route >= 0 ? &l->routes[route] : NULL;

	return r && x->restart.since.us && x->conn->hop->header.flags & HOP_MAY_RETURN &&
	       !x->conn->hop->has_asked_body &&
	       !forwarding_route_is_usable(v, http_exchange_generation(x), r) &&
	       forwarding_stand_in(v, l, r, forwarding_pattern(r, host), 0);
}

bool http_hop_screen(struct http_exchange *x, struct match_input *in, int route)
{
	const struct config_listener *l = http_exchange_listener(x);
	const struct config_route *r = route >= 0 ? &l->routes[route] : NULL;
	const struct snapshot *v = loop_snapshot(x->conn->loop);
	const struct generation *g = http_exchange_generation(x);
	const struct snapshot_backend *b = NULL;
	struct announced_route entry;

	/* A reload may have removed the route that the sender chose. A less specific route must not
	 * serve the request in its place, because it can belong to another application. */
	if (r)
		entry = forwarding_own_entry(l, r, in->host);
	if (!r || !r->forward || (x->listener != x->conn->listener && !config_route_has_nodes(r)) ||
		(uint32_t)forwarding_rank(&entry) < x->conn->hop->header.terms.rank) {
		http_hop_decline(x, END_NO_ROUTE);
		return true;
	}
	if (!r->closed && config_route_has_backends(r) && !r->split)
		b = &v->backends[generation_backend_slot(g, r->backend)];
	/* Without a server, the request returns to the sender, unless no other node is left to
	 * try. */
	if (http_hop_may_decline(x) ? r->closed || (b && b->n_servers == 0)
				    : http_hop_should_return(x, in->host, route)) {
		http_hop_decline(x, END_NO_SERVER);
		return true;
	}
	return false;
}

bool http_hop_ask_body(struct http_exchange *x)
{
	struct http_hop *hop = x->conn->hop;

	if (hop->has_asked_body || x->status != 0)
		return true;
	hop->has_asked_body = true;
	return put_signal(x, HOP_SEND_BODY);
}

void http_hop_announce_close(struct http_conn *c)
{
	static const uint8_t byte = HOP_CLOSING;

	if (c->step == HTTP_STEP_HEAD && !c->exchange && !c->link.ended && !c->link.failed)
		link_send(&c->link, span_of(&byte, 1));
}
