#include "data/http/exchange.h"

#include "base/asan.h"
#include "config/access/identity.h"
#include "config/routing/addr_set.h"
#include "config/routing/nodes.h"
#include "config/sites/fallback.h"
#include "data/http/access/outsider.h"
#include "data/http/access/status_route.h"
#include "data/http/account.h"
#include "data/http/chain.h"
#include "data/http/client_cert.h"
#include "data/http/folder.h"
#include "data/http/hop.h"
#include "data/http/maintenance.h"
#include "data/http/misdirected.h"
#include "data/http/offload.h"
#include "data/http/origin.h"
#include "data/http/respond.h"
#include "data/http/sample.h"
#include "data/http/split.h"
#include "data/io/loop.h"
#include "data/io/tls.h"
#include "http/bytes.h"
#include "runtime/access/added.h"
#include "runtime/forwarding/choice.h"
#include "runtime/forwarding/reach.h"
#include "runtime/forwarding/table.h"
#include "runtime/route.h"

_Static_assert(sizeof(struct http_exchange) <= BUFFERS_SPARSE, "an exchange fits its buffer");
_Static_assert((int)CONFIG_MAX_HEAD_LIMIT <= (int)HTTP_HEAD_MAX, "the parser supports max_head");
_Static_assert((int)CONFIG_MAX_HEADERS_LIMIT <= (int)HTTP_FIELDS_MAX, "and max_headers");
_Static_assert(offsetof(struct http_exchange, head.fields[50]) <= 4096,
	"an ordinary exchange touches one page");

const struct generation *http_exchange_generation(const struct http_exchange *x)
{
	return pins_generation(&x->conn->loop->pins, x->pin);
}

const struct config_listener *http_exchange_listener(const struct http_exchange *x)
{
	return http_exchange_generation(x)->listeners[x->listener];
}

struct http_exchange *http_exchange_new(
	struct http_conn *c, const struct http_protocol *protocol, struct http_buffer **in)
{
	const struct config_listener *l = http_conn_listener(c);
	struct http_exchange *x = buffers_get_sparse(&c->loop->buffers);

	if (!x)
		return NULL;
	asan_poison(x + 1, BUFFERS_SPARSE - sizeof(*x));
	/* Zero everything except the log text, the handler's storage and the head, which are set
	 * separately. */
	memset(x, 0, offsetof(struct http_exchange, log.bytes));
	http_head_begin(&x->head, HTTP_REQUEST);
	x->head.max_len = l->max_head;
	x->head.max_fields = (uint16_t)l->max_headers;
	x->conn = c;
	x->listener = c->listener;
	x->client = c->client;
	x->pin = pins_add(&c->loop->pins, c->pin);
	x->protocol = protocol;
	x->in = in;
	x->started = x->active = loop_now(c->loop);
	x->review_at = MONO_NEVER;
	x->assigned = ASSIGNMENT_NONE;
	x->route = ROUTE_NONE;
	x->reason = END_ANSWERED;
	timer_init(&x->timer, http_exchange_on_timer);
	return x;
}

void http_exchange_free(struct http_exchange *x)
{
	struct buffers *pool = &x->conn->loop->buffers;

	if (x->retires_on_failure)
		http_retire_if_abandoned(x);
	if (x->handler)
		x->handler->release(x);
	loop_stop_timer(x->conn->loop, &x->timer);
	if (x->chain)
		http_chain_end(x);
	else if (x->request_edits.records)
		http_edits_release(&x->request_edits);
	if (x->received)
		http_buffer_drop(pool, &x->received);
	http_buffer_drop(pool, &x->out);
	http_trailers_drop(pool, &x->request_trailers);
	http_trailers_drop(pool, &x->response_trailers);
	pins_drop(&x->conn->loop->pins, x->pin);
	buffers_put_sparse(pool, x);
}

void http_exchange_refuse(
	struct http_exchange *x, unsigned status, enum end_reason reason, const char *why)
{
	const struct http_local_response a = {
		.status = status, .headers = {{"Retry-After", status == 503 ? "1" : NULL}}};

	x->reason = (uint8_t)reason;
	x->why = why;
	http_respond_text(x, &a, why);
}

static enum end_reason reason_of(unsigned status)
{
	switch (status) {
	case 414:
	case 431:
		return END_REQUEST_TOO_LARGE;
	case 417:
	case 501:
	case 505:
		return END_REQUEST_UNSUPPORTED;
	default:
		return END_REQUEST_MALFORMED;
	}
}

static void refuse_invalid(struct http_exchange *x, unsigned status, const char *why)
{
	if (status == 405)
		http_respond_not_allowed(x, NULL, why);
	else
		http_exchange_refuse(x, status, reason_of(status), why);
}

void http_exchange_refuse_head(struct http_exchange *x)
{
	refuse_invalid(x, x->head.code ? x->head.code : 400, x->head.error);
}

void http_exchange_refuse_edited(struct http_exchange *x)
{
	if (x->request_edits.is_too_large)
		http_exchange_refuse(
			x, 431, END_REQUEST_TOO_LARGE, "the headers are too large to be edited");
	else
		http_exchange_refuse(x, 503, END_NO_MEMORY, NULL);
}

/* Passes the request to the proxy, which serves backends and this node's status page. */
static void forward(
	struct http_exchange *x, const struct config_route *r, int backend, struct span bytes)
{
	uint16_t slot = generation_backend_slot(http_exchange_generation(x), backend);

	if (x->request.max_forwards && x->request.forwards_left == 0) {
		http_respond_options(x);
		return;
	}
	if (x->restart.is_session_counted && x->assigned.backend != slot)
		http_account_backend_left(x);
	x->assigned.backend = slot;
	if (x->conn->http->start_proxy(x, r, bytes)) {
		if (x->phase == HTTP_PHASE_CHOOSE)
			http_head_begin(&x->head, HTTP_RESPONSE);
		return;
	}
	x->phase = HTTP_PHASE_LOCAL;
	http_exchange_refuse_edited(x);
}

/* Tests whether the route cannot serve a WebSocket. Only an HTTP/1.1 server can open the tunnel, and
 * the client would mistake any other 2xx for one. */
static bool has_no_tunnel(const struct http_exchange *x, const struct config_route *r, int backend)
{
	const struct generation *g = http_exchange_generation(x);

	switch (r->action) {
	case ACTION_BACKEND:
		return g->backends[generation_backend_slot(g, backend)]->protocol == PROTOCOL_H2C;
	case ACTION_REDIRECT:
		return false;
	case ACTION_RESPOND:
	case ACTION_HEALTH:
	case ACTION_STATUS:
	case ACTION_FILES:
		break;
	}
	return true;
}

/* Tests for a route that a label keeps off this node, although other routes need its servers here. */
static bool would_use_copy(struct http_exchange *x, const struct config_route *r)
{
	const struct config *c = http_exchange_generation(x)->config;

	return config_route_leaves_out(r, c->node) && !c->backends[r->backend].elsewhere;
}

static void run_handler(struct http_exchange *x, const struct config_route *r, struct span bytes)
{
	int backend = r->split ? http_split_choose(x, r->split, bytes) : r->backend;

	if (config_route_lacks_container(r) && r->awaited_backend > 0)
		return forward(x, r, (int)r->awaited_backend - 1, bytes);
	if (config_route_lacks_container(r))
		return http_exchange_refuse(x, 503, END_NO_SERVER, NULL);
	if (x->asks_tunnel && has_no_tunnel(x, r, backend)) {
		http_exchange_refuse(
			x, 501, END_REQUEST_UNSUPPORTED, "this route does not support WebSocket");
		return;
	}
	/* A site that lives on other nodes must not make a balancer take this one out of service. */
	if (x->conn->is_check &&
		config_route_leaves_out(r, http_exchange_generation(x)->config->node))
		return http_respond_health(x, &(const struct config_respond){0});
	if (r->n_nodes > 0 && would_use_copy(x, r))
		return http_exchange_refuse(x, 503, END_NO_SERVER, NULL);
	switch (r->action) {
	case ACTION_BACKEND:
	case ACTION_STATUS:
		if (!r->has_private_status || http_status_route_admit(x, r, bytes))
			forward(x, r, backend, bytes);
		return;
	case ACTION_FILES:
		if (http_folder_admit(x, bytes))
			forward(x, r, backend, bytes);
		return;
	case ACTION_REDIRECT:
		x->client_is_secure = http_origin_is_secure(x, bytes);
		if (!r->redirect.host && x->request.authority.n == 0)
			http_exchange_refuse(x, 400, END_REQUEST_MALFORMED, "no Host");
		else
			http_respond_redirect(x, &r->redirect);
		break;
	case ACTION_RESPOND:
		http_respond_fixed(x, &r->respond);
		break;
	case ACTION_HEALTH:
		x->restart.is_member_check =
			r->respond.n_healthy_if > 0 && http_is_member_check(x, bytes);
		http_respond_health(x, &r->respond);
		break;
	}
}

/* --- routing --- */

static void sample_local_response(struct http_exchange *x, struct span bytes)
{
	uint8_t *slot = x->handler ? NULL : http_sample_slot(x, x->status);

	if (slot)
		http_sample(x, slot, bytes, http_buffer_held(x->out));
}

/* Acts on the result of the middleware chain. */
static void dispatch(struct http_exchange *x, enum middleware_result result, struct span bytes)
{
	if (result == MIDDLEWARE_CONTINUE && x->spread.to)
		x->conn->http->spread(x);
	else if (result == MIDDLEWARE_CONTINUE && x->reason == END_MAINTENANCE)
		http_respond_maintenance(x);
	else if (result == MIDDLEWARE_CONTINUE && x->restart.state == HTTP_RESTART_FAILED)
		http_exchange_refuse(x, 503, (enum end_reason)x->reason, NULL);
	else if (result == MIDDLEWARE_CONTINUE && x->is_unavailable)
		http_exchange_refuse(x, 503, END_NO_SERVER, NULL);
	else if (result == MIDDLEWARE_CONTINUE && x->route == ROUTE_NONE)
		http_exchange_refuse(x, 404, END_NO_ROUTE, NULL);
	else if (result == MIDDLEWARE_CONTINUE)
		run_handler(x, &http_exchange_listener(x)->routes[x->route], bytes);
	else if (result == MIDDLEWARE_SUSPEND)
		http_exchange_suspend(x);
	if (x->status != 0)
		sample_local_response(x, bytes);
}

/* Returns the normalised host to route by, or an empty span if it is not a name. A request without
 * Host is routed by the Host that its server will get. */
static inline struct span normal_host(
	struct http_exchange *x, struct http_authority a, char normal[HOSTNAME_SIZE])
{
	char local[ADDR_TEXT_MAX];
	int n;

	if (a.is_normal)
		return a.host;
	if (a.host.n == 0)
		http_authority_parse(http_origin_default_host(x->conn, local), &a);
	n = hostname_normalize(a.host, normal);
	return span_of(normal, n > 0 ? (size_t)n : 0);
}

/* Tests whether the host differs from the SNI name, by which a balancer may have chosen this node. */
static bool differs_from_sni(const struct http_exchange *x, struct span host)
{
	struct span sni = x->conn->link.tls ? tls_name(x->conn->link.tls) : span_of(NULL, 0);
	char normal[HOSTNAME_SIZE];
	int n;

	if (sni.n == 0 || host.n == 0 || span_eq(host, sni) || hostname_is_address(host))
		return false;
	n = hostname_normalize(sni, normal);
	sni = span_of(normal, n > 0 ? (size_t)n : 0);
	return !span_eq(host, sni) && !hostname_is_address(sni);
}

/* Tests for a trusted proxy that sends all hosts under one SNI name, so that a 421 would not help. An
 * HTTP/2 or HTTP/3 client with a certificate for the host may be a browser that coalesces. */
static bool has_fixed_sni(const struct http_exchange *x, struct span host)
{
	return http_origin_is_trusted(x) &&
	       (x->protocol->is_http1 || !tls_covers_name(x->conn->link.tls, host));
}

/* QUIC has no PROXY header that could forbid coalescing, so this goes by the routes that the balancers announce. */
static bool skips_balancer_lists(const struct http_exchange *x, struct span host)
{
	const struct forwarding *f = forwarding_of(loop_snapshot(x->conn->loop));
	char sni[HOSTNAME_SIZE];
	int n;

	if (!f || !http_conn_is_http3(x->conn) || x->conn->via.family == AF_UNSPEC)
		return false;
	n = hostname_normalize(tls_name(x->conn->link.tls), sni);
	return forwarding_skips_balancer_lists(f, span_of(sni, n > 0 ? (size_t)n : 0), host);
}

/* Returns why the client must open a new connection for this host (RFC 9110 7.4), or NULL. Without
 * SNI a new connection would be no different. Only HTTP/2 and HTTP/3 clients coalesce connections. */
static const char *why_misdirected(const struct http_exchange *x, struct span host)
{
	if (!tls_covers_name(x->conn->link.tls, host))
		return "this connection's certificate does not cover the host";
	if (!x->protocol->is_http1 && !http_conn_coalesces(x->conn))
		return "this connection serves only its SNI name";
	if (skips_balancer_lists(x, host))
		return "the balancer must admit a connection for this host";
	return NULL;
}

/* Like why_misdirected(), for a request whose host differs from the SNI name and that is not forwarded. */
static const char *why_not_here(const struct http_exchange *x, struct span host, int route)
{
	const struct config_listener *l = http_exchange_listener(x);

	if (!x->protocol->is_http1 &&
		snapshot_is_served_elsewhere(loop_snapshot(x->conn->loop), l->name, &host) &&
		(route < 0 || !forwarding_route_serves_host(loop_snapshot(x->conn->loop),
				      http_exchange_generation(x), &l->routes[route], host)))
		return "only another node can serve the host";
	if (route == ROUTE_NONE && !x->is_unavailable && !route_names_host(l, host))
		return "the host is not this connection's SNI name and has no route here";
	return NULL;
}

static inline struct match_input match_input_of(
	struct http_exchange *x, const struct http_request *request, char *host)
{
	return (struct match_input){.host = normal_host(x, request->host, host),
		.request = request,
		.client = &x->client,
		.snapshot = loop_snapshot(x->conn->loop),
		.generation = http_exchange_generation(x),
		.peer = &x->conn->client};
}

struct match_input http_exchange_match_input(
	struct http_exchange *x, const struct http_request *request, char *host)
{
	return match_input_of(x, request, host);
}

/* Returns true if the request goes to another member, or back to the one that sent it. Clears
 * *route if an unavailable member owns the request, because the local route belongs to another
 * application. */
static bool leaves_node(struct http_exchange *x, struct match_input *in, int *route)
{
	const struct forwarding *f = forwarding_of(in->snapshot);
	enum http_diversion diversion;
	bool has_route;

	if (x->restart.state == HTTP_RESTART_FAILED)
		return false;
	if (x->conn->hop)
		return http_hop_screen(x, in, *route);
	if (!f || !f->has_peers)
		return false;
	/* A request that has moved to the TLS listener is forwarded only if `nodes` requires it. */
	if (x->listener != x->conn->listener &&
		(*route < 0 || !config_route_leaves_out(&in->listener->routes[*route],
				       in->generation->config->node)))
		return false;
	has_route = *route >= 0 && !config_route_is_fallback(&in->listener->routes[*route]);
	diversion = x->conn->http->divert(x, in, has_route ? *route : ROUTE_NONE);
	x->is_unavailable = diversion == HTTP_UNAVAILABLE || diversion == HTTP_FORBIDDEN;
	if (diversion == HTTP_UNAVAILABLE)
		*route = ROUTE_NONE;
	return diversion == HTTP_DIVERTED;
}

/* Applies client_address. Returns false if the visitor is banned; the connection belongs to the
 * proxy and stays open. */
static bool admit_visitor(struct http_exchange *x, struct span bytes)
{
	const char *header = http_exchange_listener(x)->client_address_header;

	if (!header || !http_origin_is_trusted(x))
		return true;
	x->client = http_origin_client(x, bytes, header);
	return !snapshot_is_banned(loop_snapshot(x->conn->loop), &x->client);
}

/* The listener's `allow` applies only to the connection, because it often lists the proxies. */
static bool is_denied(const struct http_exchange *x)
{
	const struct config_listener *l = http_exchange_listener(x);

	return l->n_deny > 0 && addr_set_has(l->deny_set, &x->client);
}

/* Applies the listener's access rules to a request that has moved to it, or has waited. Returns false after
 * refusing it. */
static bool admit_again(struct http_exchange *x, struct span bytes)
{
	struct http_conn *c = x->conn;

	if (!admit_visitor(x, bytes))
		http_exchange_refuse(x, 403, END_BANNED, NULL);
	else if (is_denied(x) || !listener_allows(c->loop, x->listener, &c->client))
		http_exchange_refuse(x, 403, END_SOURCE_REFUSED, NULL);
	else
		return true;
	return false;
}

/* Starts the middleware of a route that the logins or the rules of other routes affect. */
static __attribute__((noinline)) enum middleware_result start_with_others(
	struct http_exchange *x, const struct http_chain *chain, const struct match_input *in)
{
	const struct config_route *r = &in->listener->routes[x->route];
	struct added_rules added;

	x->request_edits.pool = http_conn_pool(x->conn);
	for (const struct identity_header *h = r->unverified; h; h = h->next)
		http_edits_drop_received(&x->request_edits, span_str(h->name));
	added_rules_find(&added, r, in);
	if (added.has_failed)
		return middleware_refuse(x, 400, END_REQUEST_MALFORMED,
			"the path is ambiguous, or exceeds the match limit of a regular "
			"expression");
	return chain->n_steps + added.n > 0 || r->unverified
		       ? http_chain_start(x, chain, &added, in->bytes)
		       : MIDDLEWARE_CONTINUE;
}

static void refuse_unroutable(struct http_exchange *x, const struct match_input *in, int error)
{
	if (error == ROUTE_MATCH_LIMIT) {
		http_exchange_refuse(x, 400, END_REQUEST_TOO_LARGE,
			"the request exceeds the match limit of a route's regular expression");
	} else if (in->has_lost_exemption) {
		x->is_blameless = true;
		http_exchange_refuse(x, 403, END_SOURCE_REFUSED,
			"the proxy that has forwarded this request is not in trusted_proxies");
	} else {
		http_exchange_refuse(x, 400, END_REQUEST_MALFORMED,
			"the path is badly encoded, ambiguous or outside the root, or a repeated "
			"value is ambiguous");
	}
}

/* Reports an outsider who reaches a route by the address of an unlisted proxy. */
static inline void report_outsider(struct http_exchange *x, const struct match_input *in, int route)
{
	const struct config_listener *l = in->listener;

	if (route < 0)
		return;
	if (l->n_allow > 0)
		http_outsider_report(x, in->bytes, l->allow_set);
	if (in->is_in_network && !in->has_lost_exemption && l->routes[route].match &&
		config_route_serves_content(&l->routes[route]))
		http_outsider_report(x, in->bytes, NULL);
}

/* Returns true if the request has moved to another listener, and must be routed again. */
static bool route_on_listener(struct http_exchange *x, struct span bytes)
{
	char normal[HOSTNAME_SIZE];
	struct match_input in = match_input_of(x, &x->request, normal);
	struct span host = in.host;
	size_t skip;
	int found;
	const struct http_chain *chain;
	bool is_coalesced = differs_from_sni(x, host) && !has_fixed_sni(x, host);
	const char *misdirected = is_coalesced ? why_misdirected(x, host) : NULL;

	in.head = &x->head;
	in.bytes = bytes;
	if (misdirected) {
		http_refuse_misdirected(x, bytes, misdirected);
		return false;
	}
	if (!http_client_cert_admit(x, host, bytes))
		return false;
	found = route_find(http_exchange_listener(x), &in, &skip);
	if (found < ROUTE_NONE) {
		refuse_unroutable(x, &in, found);
		return false;
	}
	if (found >= 0 && config_route_is_redirect(&in.listener->routes[found]) &&
		http_offload_enter(x, &in.listener->routes[found], bytes))
		return admit_again(x, bytes);
	if (in.snapshot->maintenance && http_is_in_maintenance(x, &in, found))
		x->reason = END_MAINTENANCE; /* dispatch() responds after the middleware */
	else if (leaves_node(x, &in, &found))
		return false;
	else if (is_coalesced && !x->spread.to)
		misdirected = why_not_here(x, host, found);
	if (misdirected) {
		http_refuse_misdirected(x, bytes, misdirected);
		return false;
	}
	report_outsider(x, &in, found);
	x->is_unavailable |= in.closed_by != NULL;
	x->route = (int16_t)found;
	x->extra_slashes = (uint16_t)skip;
	chain = http_chain_of(http_exchange_generation(x), x->listener, found);
	if (found >= 0 &&
		(in.listener->routes[found].may_get_rules || in.listener->routes[found].unverified))
		dispatch(x, start_with_others(x, chain, &in), bytes);
	else
		dispatch(x,
			chain->n_steps > 0 ? http_chain_start(x, chain, NULL, bytes)
					   : MIDDLEWARE_CONTINUE,
			bytes);
	return false;
}

static void route(struct http_exchange *x, struct span bytes)
{
	while (route_on_listener(x, bytes))
		continue;
}

/* Moves the request and its connection to the newest configuration, if that still has the listener. */
static void renew(struct http_exchange *x)
{
	struct loop *loop = x->conn->loop;

	if (!generation_listener(loop_newest(loop), x->conn->listener)) {
		x->closes = true; /* a reload removed the listener */
		return;
	}
	pins_renew(&loop->pins, &x->pin);
	pins_renew(&loop->pins, &x->conn->pin);
}

static inline __attribute__((always_inline)) unsigned validate(
	struct http_exchange *x, struct span bytes, const char **ret_why)
{
	unsigned status = http_request_validate(&x->head, bytes, &x->request, ret_why);

	if (x->has_open_body && !x->request.has_length)
		x->request.body.kind = HTTP_BODY_CLOSE;
	x->has_expect = x->request.expects_continue;
	if (x->request.body.kind == HTTP_BODY_NONE)
		x->request.expects_continue = false;
	if (status == 0 && x->asks_tunnel && !http_is(x->request.upgrade, "websocket")) {
		*ret_why = "the only supported :protocol is \"websocket\"";
		return 501;
	}
	return status;
}

/* Responds to a pending ACME HTTP-01 challenge, ahead of routes and middleware. Returns false for other
 * paths and tokens. */
static bool answer_challenge(struct http_exchange *x)
{
	const struct challenges *pending = loop_challenges(x->conn->loop);
	const char *body = pending ? challenges_http_body(pending, x->request.path) : NULL;

	if (body)
		http_respond(
			x, &(struct http_local_response){
				   .status = 200, .type = "text/plain", .body = span_str(body)});
	return body != NULL;
}

void http_exchange_begin(struct http_exchange *x)
{
	struct http_conn *c = x->conn;
	struct span bytes = http_buffer_held(*x->in);
	const char *why;
	size_t head_len = x->head.len;
	unsigned status = validate(x, bytes, &why);

	renew(x);
	x->is_request = true;
	x->bytes_in = head_len;
	http_account_request(x, bytes);
	/* Close after a refused request: its body length is unknown. */
	if (status != 0 || !x->request.keeps_alive || c->loop->draining)
		x->closes = true;
	if (!admit_visitor(x, bytes))
		http_exchange_refuse(x, 403, END_BANNED, NULL);
	else if (is_denied(x))
		http_exchange_refuse(x, 403, END_SOURCE_REFUSED, NULL);
	else if (status != 0)
		refuse_invalid(x, status, why);
	else if (c->loop->memory.is_tight && http_conn_lacks_memory(c))
		http_exchange_refuse(x, 503, END_LIMIT_MEMORY, NULL);
	else if ((!c->hop || http_hop_admit(x)) && !answer_challenge(x))
		route(x, bytes);
	http_buffer_take(&c->loop->buffers, x->in, head_len);
}

/* --- routing a request again --- */

static struct span parse_again(struct http_exchange *x)
{
	struct span bytes = http_buffer_held(x->received);
	const char *why;

	http_head_begin(&x->head, HTTP_REQUEST);
	BUG_ON(http_head_parse(&x->head, bytes) != HTTP_HEAD_DONE || validate(x, bytes, &why) != 0);
	x->request.expects_continue &= !http_exchange_has_read_body(x);
	return bytes;
}

void http_exchange_route_again(struct http_exchange *x)
{
	http_exchange_enter(x, HTTP_PHASE_LOCAL);
	route(x, parse_again(x));
}

void http_exchange_undo_middleware(struct http_exchange *x)
{
	if (x->chain)
		http_chain_end(x);
	else if (x->request_edits.records)
		http_edits_release(&x->request_edits);
	x->request_edits = (struct http_edits){0};
	x->server_host = span_of(NULL, 0);
	x->auth_backend = x->auth_status = 0;
	x->path_stripped = x->is_blameless = x->is_private_file = false;
	x->added_for = ADDED_NEVER;
	parse_again(x); /* a rewritten path was in the chain */
}

bool http_exchange_renew_route(struct http_exchange *x)
{
	const struct generation *g = loop_newest(x->conn->loop);
	char normal[HOSTNAME_SIZE];
	struct match_input in;
	size_t skip;
	int found;

	if (!generation_listener(g, x->conn->listener) || !generation_listener(g, x->listener))
		return false;
	renew(x);
	parse_again(x);
	in = match_input_of(x, &x->request, normal);
	in.head = &x->head;
	in.bytes = http_buffer_held(x->received);
	found = route_find(http_exchange_listener(x), &in, &skip);
	x->route = (int16_t)(found >= 0 ? found : ROUTE_NONE);
	return true;
}

void http_exchange_begin_again(struct http_exchange *x)
{
	struct span bytes = parse_again(x);

	http_exchange_enter(x, HTTP_PHASE_LOCAL);
	x->listener = x->conn->listener;
	x->client = x->conn->client;
	x->route = ROUTE_NONE;
	x->is_forwardable = false;
	if (admit_again(x, bytes))
		route(x, bytes);
}

void middleware_resume(struct http_exchange *x)
{
	enum middleware_result result;
	struct span head;

	x->phase = HTTP_PHASE_LOCAL;
	result = http_chain_resume(x, &head);
	dispatch(x, result, head);
	if (result != MIDDLEWARE_SUSPEND && x->chain) /* waiting for a restart ends the chain */
		http_chain_drop_head(x);
	x->protocol->drive(x);
}
