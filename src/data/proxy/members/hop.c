#include "data/proxy/members/hop.h"
#include "data/http/split.h"

#include "base/asan.h"
#include "base/wire.h"
#include "config/routing/nodes.h"
#include "data/http/account.h"
#include "data/http/chain.h"
#include "data/http/hop.h"
#include "data/http/misdirected.h"
#include "data/io/tls_hop.h"
#include "data/proxy/attempt.h"
#include "data/proxy/connection_auth.h"
#include "data/proxy/head_writer.h"
#include "data/proxy/members/hop_choice.h"
#include "data/proxy/members/spread.h"
#include "data/proxy/pool.h"
#include "data/proxy/restart/cut_off.h"
#include "data/proxy/restart/wait.h"
#include "net/stream.h"
#include "runtime/route.h"

#include <errno.h>

enum {
	TRIES_MAX = 3, /* members per request */
	WAITS_MAX = 4, /* how often a request is sent to wait for a restart on a member */
	/* How often a waiting request checks that its member is alive, before and after the response has
	 * begun. Both exceed the grace period of abort_on_close. */
	WAITING_TICK_MS = 1000,
	RUNNING_TICK_MS = 5000,
	CONNECT_MS = 2000, /* if the listener has no connect timeout */
	/* The wait for a gap in the link. TCP's backoff stretches 2 s to 3 s, and with further lost packets
	 * to 7 and 15 s. */
	PATIENCE_MS = 20000,
	CONNECTING_TICK_MS = 250, /* how often such a request checks that its member is alive */
};

_Static_assert(
	sizeof(struct http_buffer) + HTTP_HEAD_MAX <= BUFFERS_LARGEST, "a head fits a buffer");

/* A local attempt that has failed, and that continues if no member serves the request. */
struct parked {
	struct proxy_request request;
	struct assignment assigned;
	struct http_chain_run *chain;
	struct http_edits edits;
	struct span server_host; /* points into the chain */
	struct http_flow body;
	uint64_t bytes_in;
	int16_t route;
	unsigned status; /* 0: back off and retry */
	enum end_reason reason;
	bool may_wait; /* for a restart, when it was parked */
};

/* x->hop, in a pooled buffer. */
struct proxy_hop {
	size_t size;
	uint64_t tried[TRIES_MAX]; /* the last is the current member */
	size_t n_tried;
	uint8_t retries;      /* limits x->deliveries, or is HOP_ANY_RETRIES */
	bool member_may_wait; /* the current member has restart_wait for the route */
	bool waits;	      /* it has been told to keep the request during a restart */
	bool is_waiting;      /* it had no usable server, or has not responded for a while */
	bool is_needed;	      /* see struct hop_choice */
	uint8_t n_waits;
	uint64_t fallback; /* the last member with restart_wait that has declined; 0: none */
	bool is_parked;
	struct parked parked;
	struct hop_limits counted;
};

static struct buffers *pool_of(const struct http_exchange *x)
{
	return http_conn_pool(x->conn);
}

/* Keeps the request head, so that it can be forwarded after a failed attempt. */
static inline __attribute__((always_inline)) bool keep_head(
	struct http_exchange *x, const struct match_input *in)
{
	x->is_forwardable = http_exchange_keep_head(x, span_of(in->bytes.p, in->head->len));
	return x->is_forwardable;
}

/* Creates x->hop if necessary. Returns false if out of memory, or if no further member may be
 * tried. */
static bool open_hop(struct http_exchange *x)
{
	size_t size;

	if (x->hop)
		return x->hop->n_tried < TRIES_MAX;
	x->hop = buffers_get(pool_of(x), sizeof(*x->hop), &size);
	if (!x->hop)
		return false;
	asan_poison(x->hop + 1, size - sizeof(*x->hop));
	x->hop->size = size;
	x->hop->n_tried = x->hop->n_waits = 0;
	x->hop->fallback = 0;
	x->hop->is_parked = false;
	x->hop->counted.n = 0;
	return true;
}

/* --- the local attempt --- */

/* Sets the failed local attempt aside, so that the exchange can carry the hop. */
static void park(struct http_exchange *x, unsigned status, enum end_reason reason)
{
	/* The middleware has run here. The member must not count the same shared limits again. */
	http_hop_list_limits(x, &x->hop->counted);
	dispatch_dequeue(&x->proxy->dispatch);
	http_proxy_leave(x, false);
	x->hop->is_parked = true;
	x->hop->parked = (struct parked){*x->proxy, x->assigned, x->chain, x->request_edits,
		x->server_host, x->request_body, x->bytes_in, x->route, status, reason,
		restart_may_wait(x)};
	x->proxy->to_server = NULL;
	x->assigned = ASSIGNMENT_NONE;
	x->chain = NULL;
	x->server_host = span_of(NULL, 0);
	x->request_edits = (struct http_edits){0};
}

/* Returns to the parked attempt after no member has served the request. */
static enum http_proxy_state unpark(struct http_exchange *x)
{
	const struct parked *p = &x->hop->parked;

	http_buffer_drop(pool_of(x), &x->proxy->to_server);
	x->hop->is_parked = false;
	*x->proxy = p->request;
	x->handler = &http_proxy_handler;
	x->assigned = p->assigned;
	x->chain = p->chain;
	x->request_edits = p->edits;
	x->server_host = p->server_host;
	x->request_body = p->body;
	x->route = p->route;
	if (x->bytes_in == p->bytes_in && restart_may_wait(x))
		return restart_wait(x);
	/* The restart has ended while the member had the request. */
	if (x->bytes_in == p->bytes_in && p->may_wait &&
		loop_snapshot(x->conn->loop)->backends[x->assigned.backend].restart == RESTART_NONE)
		return restart_route_again(x);
	if (p->status != 0)
		return http_proxy_give_up(x, p->status, p->reason, NULL);
	/* Body bytes that went to a member are missing from the parked request. */
	if (x->bytes_in != p->bytes_in)
		return http_proxy_give_up(x, 503, p->reason, NULL);
	http_exchange_enter(x, HTTP_PHASE_BACKOFF);
	return HTTP_PROXY_NEXT;
}

void hop_release(struct http_exchange *x)
{
	struct parked *p = &x->hop->parked;

	if (x->hop->is_parked) {
		/* The backend counts the request as failed, even if a member has served it. */
		assignment_count_end(&p->assigned, x->conn->loop, p->reason, true, x->started);
		http_buffer_drop(pool_of(x), &p->request.to_server);
		x->chain = p->chain;
		x->request_edits = p->edits;
		if (x->chain)
			http_chain_end(x);
		http_edits_release(&x->request_edits);
		x->request_edits = (struct http_edits){0};
	}
	buffers_put(pool_of(x), x->hop, x->hop->size);
	x->hop = NULL;
}

bool hop_is_counted(const struct http_exchange *x, const struct config_request_limit *limit)
{
	const struct hop_limits *list = x->hop ? &x->hop->counted : NULL;

	if (http_hop_is_forwarded(x))
		list = &x->conn->hop->header.counted;
	return list && list->n > 0 && hop_limits_has(list, http_hop_limit_id(x, limit));
}

void hop_note_counted(struct http_exchange *x, struct span id)
{
	struct wire_reader r = wire_read(id);

	if (x->hop)
		hop_limits_add(&x->hop->counted, wire_u64(&r));
}

void hop_note_response(struct http_exchange *x)
{
	x->lost_node = 0;
	if (x->proxy->is_hop && x->conn->http->proxy->blocked_member == x->peer_node)
		x->conn->http->proxy->blocked_member = 0;
	if (x->proxy->is_hop)
		counter_add(&x->conn->loop->counters->forwarded_out, 1);
	/* A 429 may come from the member's connection limits. If the connection then counted as
	 * admitted, the client's next request would bypass them. */
	if (x->proxy->is_hop && x->status == 429)
		x->conn->admitted_by = 0;
	hop_release(x);
}

/* --- timeouts: the member applies its own, and this node watches the member and the client --- */

static const struct forwarding_node *member_of(const struct http_exchange *x)
{
	return forwarding_node(forwarding_of(loop_snapshot(x->conn->loop)), x->peer_node);
}

static uint64_t connect_ms(const struct http_exchange *x)
{
	uint64_t ms = http_exchange_timeouts(x)->connect_ms;

	return ms > 0 ? ms : CONNECT_MS;
}

static bool is_connected(const struct http_exchange *x)
{
	return x->proxy->upstream && x->proxy->upstream->connected;
}

/* Tests whether the request outwaits a gap in the link, because it cannot go elsewhere without harm. */
static bool is_patient(const struct http_exchange *x)
{
	if (!x->hop || !hop_expects_gaps(x, x->peer_node))
		return false;
	return x->hop->is_needed ||
	       (is_connected(x) && (!http_method_is_idempotent(x->request.method) ||
					   x->deliveries >= x->hop->retries));
}

static bool is_overdue(const struct http_exchange *x)
{
	uint64_t ms = is_patient(x) && connect_ms(x) < PATIENCE_MS ? PATIENCE_MS : connect_ms(x);

	return mono_reached(loop_now(x->conn->loop), mono_add_ms(x->proxy->sent_at, ms));
}

static uint64_t timeout_ms(const struct http_exchange *x)
{
	/* The timeout counts from x->active, which a check of the member does not advance. */
	uint64_t checked_ms = mono_diff_us(x->active, x->proxy->checked_at) / 1000;

	if (!is_connected(x))
		return is_patient(x) ? checked_ms + CONNECTING_TICK_MS : connect_ms(x);
	if (x->out && x->phase == HTTP_PHASE_TUNNEL)
		return http_exchange_timeouts(x)->tunnel_ms;
	if (x->out)
		return http_exchange_timeouts(x)->silence_ms;
	return checked_ms + (x->status == 0 ? WAITING_TICK_MS : RUNNING_TICK_MS);
}

/* Tests whether the member is dead, accepts no connection, or does not acknowledge a request head. A member
 * that has left finishes its requests, and then closes. */
static bool is_lost(struct http_exchange *x)
{
	const struct forwarding_node *member = member_of(x);

	if (!is_connected(x))
		return !member || !member->is_live || !is_patient(x) || is_overdue(x);
	if (member && member->is_dead)
		return true;
	return x->status == 0 && !http_exchange_has_read_body(x) && x->received && is_overdue(x) &&
	       link_unacked(&x->proxy->upstream->link) > 0;
}

static bool time_out(struct http_exchange *x)
{
	if (is_connected(x) && x->out) /* the client has stopped reading */
		return false;
	if (!is_lost(x)) {
		x->proxy->checked_at = loop_now(x->conn->loop);
		if (x->hop && is_connected(x))
			x->hop->is_waiting = x->hop->waits;
		return true;
	}
	x->lost_node = x->peer_node;
	if (x->status == 0 && is_patient(x) && is_overdue(x))
		x->conn->http->proxy->blocked_member = x->peer_node;
	if (x->status != 0)
		return false;
	hop_failed(x, ETIMEDOUT);
	return true;
}

bool hop_is_waiting(const struct http_exchange *x)
{
	return x->hop && x->handler != &http_proxy_handler && x->proxy->is_hop &&
	       x->hop->is_waiting && !http_exchange_has_read_body(x);
}

/* Resets the connection of an unfinished request, so that the member learns at once that the client
 * is gone. */
static void release(struct http_exchange *x)
{
	if (x->proxy->upstream && x->phase != HTTP_PHASE_TUNNEL) {
		http_pool_reset(x->proxy->upstream);
		x->proxy->upstream = NULL;
	}
	http_proxy_handler.release(x);
}

static const struct http_handler handler = {timeout_ms, time_out, release, NULL};

/* --- starting an attempt --- */

static struct hop_address address_of(const struct addr *a)
{
	struct hop_address out = {.port = a->port};

	addr_to_ipv6(a, out.ip);
	return out;
}

static bool is_last_resort(const struct forwarding_choice *m)
{
	return (m->is_foreign || m->is_left_out) && m->n_candidates == 1;
}

static struct span write_header(
	struct http_exchange *x, const struct forwarding_choice *m, uint8_t buffer[HOP_HEADER_MAX])
{
	const struct forwarding_listener *to = m->to;
	struct http_conn *c = x->conn;
	/* After http_offload_enter(), the member repeats the move from its own plain listener. */
	const char *listener = x->listener == c->listener
				       ? to->name
				       : http_exchange_generation(x)->listeners[c->listener]->name;
	struct hop_header h;

	h.flags = (c->link.tls ? HOP_SECURE : 0) |
		  (x->spread.is_sent			   ? HOP_SPREAD
			  : c->admitted_by != to->node->id ? HOP_NEW_CONNECTION
							   : 0) |
		  (http_exchange_listener(x)->quic ? HOP_OFFERS_QUIC : 0) |
		  (is_last_resort(m) || x->hop->waits ? HOP_LAST_RESORT : 0) |
		  (x->hop->waits && x->hop->n_waits < WAITS_MAX ? HOP_MAY_RETURN : 0);
	h.terms = (struct hop_terms){(uint32_t)m->rank, x->deliveries, x->hop->retries};
	h.major = x->protocol->is_http1 ? 1 : http_conn_is_http3(c) ? 3 : 2;
	h.minor = x->request.minor;
	h.from = forwarding_of(loop_snapshot(c->loop))->self;
	h.to = to->node->id;
	h.connection = (uint64_t)c->loop->index << 56 | c->sequence;
	h.client = address_of(&c->client);
	h.local = address_of(&c->local);
	addr_to_ipv6(&x->client, h.visitor);
	h.counted = x->hop->counted;
	*stpncpy(h.listener, listener, strnlen(listener, HOP_NAME_MAX)) = '\0';
	if (!x->spread.is_sent)
		c->admitted_by = h.to;
	return span_of(buffer, hop_header_write(&h, buffer));
}

/* Appends the part of the body that an earlier attempt has read, and continues its flow. If that
 * attempt was for an HTTP/2 server, the part has no chunk framing yet, and gets it here. */
static bool resume_body(struct http_exchange *x, struct span read, struct http_flow flow)
{
	struct span trailers = http_trailers_text(&x->request_trailers);
	bool chunks = x->request_body.chunks;
	struct http_buffer *to;
	struct http_flow encoder;

	if (!http_buffer_reserve(pool_of(x), &x->proxy->to_server,
		    read.n + trailers.n + 2 * HTTP_FLOW_OVERHEAD + 1))
		return false;
	to = x->proxy->to_server;
	http_flow_begin(
		&encoder, (struct http_body){.kind = HTTP_BODY_CLOSE}, chunks && !flow.chunks);
	to->end += (uint32_t)http_flow_move(
		&encoder, &read, to->bytes + to->end, http_buffer_room(to));
	if (flow.done)
		to->end += (uint32_t)http_flow_close(&encoder, trailers, to->bytes + to->end);
	if (flow.kind == HTTP_BODY_CHUNKED && !flow.chunks && !flow.done)
		return false;
	flow.chunks = chunks;
	flow.apart = false;
	x->request_body = flow;
	return true;
}

/* Makes the hop the exchange's handler, and writes the request for the chosen member. `before` is
 * the earlier attempt, if there was one. Responds with 503 if the request cannot be written. */
static void start(struct http_exchange *x, const struct match_input *in,
	const struct hop_choice *choice, const struct proxy_request *before)
{
	const struct forwarding_choice *m = &choice->member;
	struct http_flow flow = x->request_body;
	uint8_t buffer[HOP_HEADER_MAX];
	struct span header;
	struct span sent = before ? http_buffer_held(before->to_server) : span_of(NULL, 0);
	bool ok;

	x->hop->retries = choice->retries;
	x->hop->member_may_wait = m->may_wait;
	x->hop->waits = choice->waits;
	x->hop->is_needed = choice->is_needed;
	x->hop->is_waiting = choice->waits && !m->is_usable;
	x->hop->n_waits += choice->waits;
	header = write_header(x, m, buffer);
	x->hop->tried[x->hop->n_tried++] = x->peer_node = m->to->node->id;
	x->route = ROUTE_NONE;
	http_proxy_attach(x, false);
	x->handler = &handler;
	x->proxy->is_hop = true;
	x->proxy->reuse = REUSE_ALWAYS;
	/* A body that is still unread can go to another node if this member declines. */
	x->proxy->holds_body = !x->request_body.done;
	x->proxy->binds_upstream = connection_auth_is_used(in->head, in->bytes);
	if (choice->retires)
		http_retire(x);
	ok = head_writer_put_as_received(x, in, header);
	if (ok)
		x->proxy->head_bytes = (uint32_t)http_buffer_held(x->proxy->to_server).n;
	if (ok && before && http_exchange_has_read_body(x))
		ok = resume_body(
			x, span_of(sent.p + before->head_bytes, sent.n - before->head_bytes), flow);
	else if (ok && http_exchange_has_read_body(x))
		ok = resume_body(x, http_buffer_held(x->restart.body), flow);
	http_head_begin(&x->head, HTTP_RESPONSE);
	if (!ok)
		http_proxy_give_up(x, 503, END_NO_MEMORY, NULL);
}

static struct hop_choice choose(struct http_exchange *x, struct match_input *in, int route)
{
	return hop_choose(x, in, route >= 0 ? &http_exchange_listener(x)->routes[route] : NULL,
		x->hop ? x->hop->tried : NULL, x->hop ? x->hop->n_tried : 0);
}

/* --- before the local attempt --- */

/* Tests whether the member can keep a request that this node can neither serve nor keep. */
static bool may_wait_on(
	const struct forwarding_choice *m, const struct match_input *in, int route, bool is_usable)
{
	return m->to && m->may_wait &&
	       (m->is_foreign || m->is_left_out ||
		       (!is_usable && !forwarding_route_may_wait(in->snapshot, in->generation,
					      &in->listener->routes[route])));
}

/* Chooses a member, and decides whether the request waits there for a restart. It does once no other member
 * may have a server. Announcements lag, so it may have to go back to a member that has declined it. */
static struct hop_choice choose_or_wait(
	struct http_exchange *x, struct match_input *in, int route, bool is_usable)
{
	struct hop_choice choice = choose(x, in, route), again;
	const struct forwarding_choice *m = &choice.member;
	struct proxy_hop *hop = x->hop;
	uint64_t others[TRIES_MAX];
	size_t n = 0;

	choice.waits = may_wait_on(m, in, route, is_usable) &&
		       (is_last_resort(m) || (!m->is_usable && !m->is_sticky));
	if (!hop || !hop->fallback || hop->n_waits >= WAITS_MAX ||
		((m->is_usable || m->may_wait) && hop->n_tried < TRIES_MAX))
		return choice;
	for (size_t i = 0; i < hop->n_tried; i++)
		if (hop->tried[i] != hop->fallback)
			others[n++] = hop->tried[i];
	again = hop_choose(x, in, route >= 0 ? &in->listener->routes[route] : NULL, others, n);
	again.waits = may_wait_on(&again.member, in, route, is_usable);
	if (!again.waits)
		return choice;
	memcpy(hop->tried, others, n * sizeof(others[0]));
	hop->n_tried = n;
	hop->fallback = 0;
	return again;
}

/* Forwards the request if only other nodes may serve it or let it wait, if its cookie names a member, or if a
 * member has a usable server and this node has none. `is_usable` describes the local route. */
static __attribute__((noinline)) enum http_diversion divert(
	struct http_exchange *x, struct match_input *in, int route, bool is_usable)
{
	struct hop_choice choice = choose_or_wait(x, in, route, is_usable);
	const struct forwarding_choice *m = &choice.member;

	if (m->is_forbidden)
		return HTTP_FORBIDDEN;
	if (!m->to && m->down && (m->is_foreign || m->is_left_out))
		x->lost_node = m->down;
	if (!m->to ||
		!(m->is_foreign || m->is_left_out || m->is_sticky || choice.waits ||
			(m->is_usable && !is_usable)) ||
		!keep_head(x, in) || !open_hop(x))
		return m->is_foreign ? HTTP_UNAVAILABLE : HTTP_LOCAL;
	http_edits_release(&x->request_edits);
	x->request_edits = (struct http_edits){0};
	if (x->restart.is_session_counted)
		http_account_backend_left(x);
	x->hop->parked.route = (int16_t)route;
	start(x, in, &choice, NULL);
	return HTTP_DIVERTED;
}

/* Tests whether another node may have a more specific route. Just after a reload the table still
 * describes the old routes, so every route counts as contested. */
static bool is_contested(const struct http_exchange *x, const struct match_input *in, int route)
{
	const struct forwarding *f = forwarding_of(in->snapshot);

	return f->generation != in->generation->number ||
	       f->overlays[x->listener].is_contested[route];
}

/* Tests whether a request stays with this node's servers although all of them are ejected. Trial
 * requests are drawn by connection, so that a browser does not alternate between two nodes. */
static __attribute__((noinline)) bool stays_despite_ejection(struct http_exchange *x,
	const struct match_input *in, const struct snapshot_backend *b,
	const struct config_route *r, enum hop_cookie cookie)
{
	enum balance_algo algo = balancer_algo(b, r->balance);

	if (r->split || algo == BALANCE_FIRST)
		return true;
	if (outlier_leaves(&b->ejection.leavers, outlier_host_id(in->request->host.host)))
		return cookie == HOP_COOKIE_LOCAL && hop_keeps_cookie(in, b);
	return cookie == HOP_COOKIE_LOCAL || algo == BALANCE_SOURCE ||
	       http_route_key(x, r, in->bytes) || !hop_is_spread(x) ||
	       snapshot_admits_trial(&b->ejection, prng_mix(x->conn->sequence));
}

enum http_diversion hop_divert(struct http_exchange *x, struct match_input *in, int route)
{
	const struct config_route *r = route >= 0 ? &in->listener->routes[route] : NULL;
	struct http_proxy *proxy = x->conn->http->proxy;
	enum hop_cookie cookie = HOP_COOKIE_NONE;
	enum http_diversion result = HTTP_LOCAL;
	const struct snapshot_backend *b;
	bool is_usable;
	uint16_t slot;

	if (x->conn->is_check) /* a balancer's health check asks about this node */
		return HTTP_LOCAL;
	if (r && r->awaited_backend > 0) /* a member's container may return first */
		keep_head(x, in);
	if (r && r->closed) /* its container may have stopped here, and still run on a member */
		return divert(x, in, route, false);
	if (!r || !config_route_can_be_forwarded(r))
		return !r || is_contested(x, in, route) ? divert(x, in, route, true) : HTTP_LOCAL;
	slot = in->generation->backend_slots[r->backend];
	b = &in->snapshot->backends[slot];
	is_usable = (b->backups_end > 0 && !b->failing_open) ||
		    forwarding_route_is_usable(in->snapshot, in->generation, r);
	is_usable &= b->restart == RESTART_NONE || r->split;
	if (b->conf && b->conf->sticky.cookie)
		cookie = hop_read_cookie(in, b->conf);
	/* A draining server keeps the clients that have its cookie. Other requests avoid a backend
	 * to which a connect has just failed, or each would run the middleware on two nodes. */
	if (cookie == HOP_COOKIE_LOCAL)
		is_usable |= b->n_servers > 0 && !b->failing_open;
	else if (proxy->failures_until.us > x->started.us && !r->split)
		is_usable &= !hop_has_failed(proxy, slot);
	if (b->ejection.state != OUTLIER_IN_SERVICE && b->conf)
		is_usable &= stays_despite_ejection(x, in, b, r, cookie);
	if (!r->spread || !spread_choose(x, in, route, is_usable, x->hop ? x->hop->tried : NULL,
				  x->hop ? x->hop->n_tried : 0)) {
		/* Choosing a member searches the routes of all nodes, so an ordinary request skips it. */
		if (!is_usable || cookie == HOP_COOKIE_OTHER || is_contested(x, in, route) ||
			(r->n_nodes > 0 &&
				config_route_leaves_out(r, in->generation->config->node)))
			result = divert(x, in, route, is_usable);
		if (result == HTTP_LOCAL)
			keep_head(x, in);
	}
	x->retires_on_failure = forwarding_of(in->snapshot)->is_marked_down &&
				result == HTTP_LOCAL && !x->spread.to &&
				cookie == HOP_COOKIE_NONE && hop_is_up_elsewhere(x, in, r);
	return result;
}

/* --- after a failed attempt --- */

/* The received request, parsed again. x->head is in use for the response. */
struct received {
	struct http_head head;
	struct http_request request;
	struct match_input in;
	char host[HOSTNAME_SIZE];
};

static bool parse_received(struct http_exchange *x, struct received *r)
{
	struct span bytes = http_buffer_held(x->received);
	const char *why;

	http_head_begin(&r->head, HTTP_REQUEST);
	if (http_head_parse(&r->head, bytes) != HTTP_HEAD_DONE ||
		http_request_validate(&r->head, bytes, &r->request, &why) != 0)
		return false;
	r->request.body = x->request.body;
	r->in = http_exchange_match_input(x, &r->request, r->host);
	r->in.head = &r->head;
	r->in.bytes = bytes;
	r->in.listener = http_exchange_listener(x);
	return true;
}

bool hop_has_usable_member(struct http_exchange *x)
{
	struct hop_choice choice;
	struct received r;

	if (http_hop_is_forwarded(x))
		return x->phase == HTTP_PHASE_RESTART && parse_received(x, &r) &&
		       http_hop_should_return(x, r.in.host, x->route);
	if (!x->is_forwardable || !x->received || !x->proxy->replayable || !parse_received(x, &r))
		return false;
	choice = choose(x, &r.in, x->route);
	return choice.member.to && choice.member.is_usable;
}

bool hop_take_over(struct http_exchange *x, unsigned status, enum end_reason reason)
{
	struct hop_choice choice;
	struct received r;

	if (!x->is_forwardable || !x->proxy->replayable || !parse_received(x, &r))
		return false;
	choice = choose(x, &r.in, x->route);
	/* Announcements lag, so a member without a usable server is normally tried too. After a
	 * timeout it is not, because the client has already waited. A request that waits for a restart
	 * follows the announcements anyway. */
	if (!choice.member.to ||
		(!choice.member.is_usable && (x->proxy->has_timed_out || restart_may_wait(x))) ||
		!open_hop(x))
		return false;
	if (x->proxy->has_failed_connect)
		hop_note_failure(x->conn->http->proxy, x->assigned.backend);
	/* The parked attempt remains as a fallback, so the member is not the last resort. */
	choice.member.is_foreign = false;
	park(x, status, reason);
	start(x, &r.in, &choice, &x->hop->parked.request);
	return true;
}

bool hop_start_spread(struct http_exchange *x)
{
	struct hop_choice choice;
	struct received r;

	if (!open_hop(x) || !parse_received(x, &r))
		return false;
	choice = choose_or_wait(x, &r.in, x->route, true);
	if (!choice.member.to || !choice.member.is_copy ||
		choice.member.to->node->id != x->spread.to)
		return false;
	x->spread.is_sent = true;
	start(x, &r.in, &choice, NULL);
	return true;
}

/* Finds the next place for a request that a member has not served: another member, the parked local
 * attempt, or this node's routes. */
static enum http_proxy_state move_on(struct http_exchange *x)
{
	/* Routing again would repeat the middleware of a parked attempt, or lose body bytes. */
	bool can_route_again =
		!x->hop->is_parked && (x->spread.is_sent || !http_exchange_has_read_body(x));
	struct proxy_request before = *x->proxy;
	struct hop_choice choice = {0};
	struct received r;

	if (!can_route_again && open_hop(x) && parse_received(x, &r))
		choice = choose(x, &r.in, x->hop->parked.route);
	if (choice.member.to) {
		start(x, &r.in, &choice, &before);
		http_buffer_drop(pool_of(x), &before.to_server);
		return HTTP_PROXY_NEXT;
	}
	x->peer_node = 0;
	if (x->hop->is_parked)
		return unpark(x);
	if (!can_route_again)
		return http_proxy_give_up(x, 503, END_NO_SERVER, NULL);
	/* hop_divert() runs again, and skips the members that have been tried. */
	if (x->spread.is_sent)
		spread_take_back(x);
	http_buffer_drop(pool_of(x), &x->proxy->to_server);
	x->handler = &http_proxy_handler;
	if (!x->hop->waits)
		http_exchange_route_again(x);
	else if (http_exchange_renew_route(
			 x)) /* the access rules may have changed during the wait */
		http_exchange_begin_again(x);
	else
		return http_proxy_give_up(x, 503, END_NO_SERVER, NULL);
	return HTTP_PROXY_NEXT;
}

enum http_proxy_state hop_failed(struct http_exchange *x, int error)
{
	struct proxy_request *p = x->proxy;
	const struct http_upstream *u = p->upstream;
	bool is_declined = p->signal == HOP_DECLINED, is_closing = p->signal == HOP_CLOSING;
	bool is_unsent = !u || !u->connected;
	bool may_be_processed = !is_unsent && !is_declined && !is_closing;
	bool may_repeat =
		http_method_is_safe(x->request.method) ||
		(http_method_is_idempotent(x->request.method) && !cut_off_has_happened(x, error));
	/* Only this connection has failed, so a new one to the same member may work. */
	bool is_stale = is_closing || (u && !is_declined && error != ETIMEDOUT &&
					      error != ECONNREFUSED && (u->reused || is_unsent));

	/* The member closes the connection after it has declined a request with a body. */
	http_proxy_leave(x, is_declined && x->request.body.kind == HTTP_BODY_NONE);
	http_head_begin(&x->head, HTTP_RESPONSE);
	p->signal = 0;
	x->lost_node = is_declined ? 0 : x->peer_node;
	x->conn->admitted_by = 0; /* the member may not have applied its connection limits */
	/* The first stale connection costs no retry, because the member has probably closed it
	 * while it was idle. That is not certain, so retries = 0 and a method that is not
	 * idempotent forbid a repeat. */
	x->deliveries += may_be_processed && (!is_stale || p->refusals > 0);
	if (!p->replayable || !x->received || !x->hop || x->deliveries > x->hop->retries ||
		(may_be_processed && (x->hop->retries == 0 || !may_repeat)))
		return http_proxy_give_up(
			x, error == ETIMEDOUT ? 504 : 502, END_SERVER_RESET, NULL);
	if (is_stale && p->refusals++ == 0) {
		x->lost_node = 0;
		p->holds_body = x->request.body.kind != HTTP_BODY_NONE;
		http_exchange_enter(x, HTTP_PHASE_CHOOSE);
		return HTTP_PROXY_NEXT;
	}
	if (!is_declined) {
		counter_add(&x->conn->loop->counters->forward_failures, 1);
		hop_note_failure(x->conn->http->proxy, x->peer_node);
	} else if (x->hop->member_may_wait) {
		x->hop->fallback = x->peer_node;
	}
	/* The members that declined before the wait may have a server now. */
	if (is_declined && x->hop->waits && x->hop->n_waits < WAITS_MAX) {
		x->hop->tried[0] = x->peer_node;
		x->hop->n_tried = 1;
	}
	return move_on(x);
}

/* --- connecting --- */

/* Notices a path that has failed under a long request or a tunnel. */
static const struct stream_keepalive keepalive = {15000, 5000, 4};

enum http_proxy_state hop_connect(struct http_exchange *x)
{
	struct http_proxy *proxy = x->conn->http->proxy;
	const struct forwarding *f = forwarding_of(loop_snapshot(proxy->loop));
	const struct forwarding_node *member = member_of(x);
	struct proxy_request *p = x->proxy;
	struct endpoint to = {.keepalive = &keepalive};
	uint32_t id;
	int error = 0;

	http_exchange_enter(x, HTTP_PHASE_EXCHANGE);
	if (!member || !member->key)
		return hop_failed(x, EHOSTUNREACH);
	/* In the pool, the ids of the members follow those of the servers. */
	id = proxy->loop->counters->max_servers + (uint32_t)(member - f->nodes);
	to.addr = member->addr;
	to.source = (struct source_list){&f->source, 1};
	/* After a key rotation, the pool must not return a connection that has the old key. */
	to.tls_identity = member->key->id | 1;
	p->sent = 0;
	p->sent_at = x->active;
	p->send_broken = false;
	/* After a stale connection, the request gets a new one. A request that might not be
	 * repeatable takes a pooled connection only after a check that it is still open. */
	if (p->refusals == 0)
		p->upstream = http_pool_take(proxy, id, &to,
			!http_method_is_idempotent(x->request.method) || p->holds_body ||
				x->hop->retries == 0,
			x);
	if (p->upstream)
		return HTTP_PROXY_NEXT;
	p->upstream = http_pool_connect(proxy, id, &to, span_of(NULL, 0), x, &error);
	if (!p->upstream)
		return hop_failed(x, error);
	if (!tls_hop_connect(&p->upstream->link, proxy->loop, &to.addr, member->key->id))
		return http_proxy_give_up(x, 503, END_NO_MEMORY, NULL);
	return HTTP_PROXY_NEXT;
}
