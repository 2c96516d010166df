#include "data/http/failure.h"

#include "config/middleware/settings.h"
#include "data/http/access/status_route.h"
#include "data/http/chain.h"
#include "data/io/loop.h"
#include "files/causes.h"
#include "http/status.h"
#include "runtime/access/added.h"
#include "runtime/forwarding/table.h"

#include <stdio.h>

enum {
	GAVE_UP_MS = 3000, /* a client that leaves earlier has probably just moved on */
	SIGNAL_BYTES = 8,  /* a member's signals are shorter, and every response is longer */
};

static struct span server_name(const struct http_conn *c)
{
	return c->link.tls ? tls_name(c->link.tls) : span_of(NULL, 0);
}

bool http_client_gave_up(struct http_exchange *x)
{
	return x->status == 0 && assignment_has_backend(&x->assigned) && x->request_body.done &&
	       mono_diff_us(x->active, loop_now(x->conn->loop)) >= GAVE_UP_MS * 1000;
}

static bool is_refused_by_other_route(const struct http_exchange *x)
{
	return x->added_for != ADDED_NEVER && x->chain && x->status != 0 &&
	       (x->reason == END_ANSWERED || x->reason == END_UNAUTHORIZED ||
		       x->reason == END_SOURCE_REFUSED);
}

static bool has_failed(struct http_exchange *x, const struct config_route *route)
{
	if (x->conn->is_check)
		return false;
	/* A redirect to the login page is ordinary for a page, but it breaks a script and a webhook. */
	if (is_refused_by_other_route(x))
		return x->status >= 400 || x->added_for == ADDED_FOR_SPELLING ||
		       (x->request.method != HTTP_GET && x->request.method != HTTP_HEAD);
	if (x->conn->hop && x->status == 503 && x->bytes_out < SIGNAL_BYTES)
		return false; /* returned to the member, which may find another server */
	if (x->reason == END_ANSWERED && x->folder.cause)
		return x->folder.is_diagnosed || !files_causes[x->folder.cause].is_ordinary;
	switch (x->reason) {
	case END_ANSWERED: /* a member that serves a forwarded request knows the cause */
		return x->status >= 500 && !(route && config_route_is_fixed(route)) &&
		       (x->conn->hop || x->peer_node == 0);
	case END_CLIENT_CLOSED:
	case END_CLIENT_RESET:
		return http_client_gave_up(x);
	case END_SERVER_CLOSED:
	case END_SERVER_RESET:
		return x->phase != HTTP_PHASE_TUNNEL;
	case END_UNAUTHORIZED: /* not a redirect to the login page */
	case END_CHALLENGED:
		return x->status >= 400;
	default:
		return true;
	}
}

static const char *size_key(const struct http_exchange *x)
{
	if (x->status == 413 || (x->status != 0 && x->status < 400))
		return "max_body";
	if (x->status == 400)
		return "match";
	return x->why == http_too_many_headers ? "max_headers" : "max_head";
}

static bool has_left_restart_queue(const struct http_exchange *x)
{
	if (x->phase == HTTP_PHASE_RESTART)
		return x->reason == END_CLIENT_CLOSED || x->reason == END_CLIENT_RESET;
	return x->reason == END_QUEUE_FULL && x->restart.state == HTTP_RESTART_FAILED;
}

static void find_key(const struct http_exchange *x, struct failure_facts *facts)
{
	const struct config_listener_timeouts *t = http_exchange_timeouts(x);

	if (x->reason == END_IDLE_TIMEOUT && x->phase == HTTP_PHASE_TUNNEL) {
		facts->key = "timeouts.tunnel";
		facts->key_ms = t->tunnel_ms;
	} else if (x->reason == END_SILENCE_TIMEOUT) {
		facts->key = "timeouts.silence";
		facts->key_ms = t->silence_ms;
	} else if (x->reason == END_ANSWER_TIMEOUT) {
		facts->key = "timeouts.response";
		facts->key_ms = t->response_ms;
	} else if (x->reason == END_REQUEST_TOO_LARGE) {
		facts->key = size_key(x);
	} else if (x->reason == END_LIMIT_REQUESTS) {
		facts->key = x->why ? "in_flight" : "rate_limit"; /* only in_flight gives a text */
	} else if (has_left_restart_queue(x)) {
		facts->key = "restart_wait";
	} else if (x->why == http_status_route_refusal) {
		facts->key = FAILURE_KEY_STATUS;
	}
}

/* Of several such headers, the visitor may have forged all but one, so none is named. */
static const char *forwarding_header(const struct http_head *h)
{
	static const char *const names[HTTP_FIELD_IDS] = {[HTTP_FORWARDED] = "Forwarded",
		[HTTP_X_FORWARDED_FOR] = "X-Forwarded-For",
		[HTTP_X_REAL_IP] = "X-Real-IP"};
	const char *found = NULL;

	for (unsigned i = 0; h->kind == HTTP_REQUEST && i < h->n_fields; i++) {
		const char *name = names[h->fields[i].id];

		if (name)
			found = !found || found == name ? name : "";
	}
	return found;
}

/* Names the forward_auth service that has ended the request, and its response. `url` holds the detail. */
static void describe_auth(
	const struct http_exchange *x, struct failure_facts *facts, char *url, size_t size)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(facts->listener, facts->route, groups);

	for (size_t i = 0; i < n; i++) {
		const struct config_forward_auth *conf = &groups[i]->forward_auth;

		if (!conf->url || (uint32_t)conf->backend + 1 != x->auth_backend)
			continue;
		facts->key = "forward_auth";
		facts->detail = redact_quote(&http_exchange_generation(x)->config->secrets,
			span_of(conf->url, strcspn(conf->url, "?")), url, size);
		facts->clue = failure_clue(CLUE_AUTH_RESPONSE, "");
		if (x->auth_status != 0)
			snprintf(facts->clue.text, sizeof(facts->clue.text), "%u %s",
				x->auth_status, http_reason(x->auth_status));
		return;
	}
}

/* The advice has the path as a line to copy, so an unusual one is left out. */
static void describe_spelling(
	const struct http_exchange *x, struct failure_facts *facts, char *buf, size_t size)
{
	struct span path = http_chain_spelling(x);

	facts->key = FAILURE_KEY_SPELLING;
	facts->blamed = 0;
	facts->detail = path.n > 0 && path.n < size && !memchr(path.p, '"', path.n) &&
					!memchr(path.p, '\\', path.n)
				? redact_quote(&http_exchange_generation(x)->config->secrets, path,
					  buf, size)
				: "/...";
}

static void describe_inherited(
	const struct http_exchange *x, struct failure_facts *facts, char *buf, size_t size)
{
	const struct config_route *from = http_chain_lender(x), *own = facts->route;

	if (from->container && x->added_for == ADDED_FOR_ROUTE && own && !own->container) {
		facts->key = FAILURE_KEY_ROUTER;
		facts->detail = from->container;
		return;
	}
	if (from->container)
		snprintf(buf, size, "container %s", from->container);
	else
		snprintf(buf, size, "line %d%s", from->line, from->of_file ? from->of_file : "");
	facts->key = x->added_for == ADDED_FOR_REWRITE ? FAILURE_KEY_REWRITE
		     : from->container		       ? FAILURE_KEY_LABELS
						       : FAILURE_KEY_INHERITED;
	facts->blamed = 0;
	facts->detail = buf;
}

static void describe_folder(const struct http_exchange *x, struct failure_facts *facts)
{
	if (x->reason == END_ANSWERED && x->folder.cause) {
		facts->clue = failure_clue(CLUE_FILE, files_causes[x->folder.cause].name);
	} else if (x->reason == END_CONNECT_FAILED && x->folder.error) {
		facts->clue = failure_clue(CLUE_FOLDER, "");
		snprintf(facts->clue.text, sizeof(facts->clue.text), "%u", x->folder.error);
	}
}

/* A server of this node that has failed the request is the better explanation. */
static void describe_member(const struct http_exchange *x, struct failure_facts *facts)
{
	const struct forwarding_node *member =
		forwarding_node(forwarding_of(loop_snapshot(x->conn->loop)), x->lost_node);

	if (!member || (x->reason != END_NO_SERVER && x->peer_node != x->lost_node))
		return;
	facts->key = FAILURE_KEY_MEMBER;
	facts->key_ms = 0;
	facts->detail = member->name;
}

/* A login service that fails gets one alert, however many sites use it. */
static uint32_t blamed_backend(const struct http_exchange *x, const struct config_route *route)
{
	const struct generation *g = http_exchange_generation(x);

	if (x->reason == END_AUTH_UNAVAILABLE && x->auth_backend > 0)
		return 1u + generation_backend_slot(g, (int)x->auth_backend - 1);
	if (assignment_has_backend(&x->assigned))
		return 1u + x->assigned.backend;
	return route && config_route_has_backends(route) && route->backend >= 0
		       ? 1u + generation_backend_slot(g, route->backend)
		       : 0;
}

void http_failure_of_exchange(struct http_exchange *x)
{
	const struct config_listener *l = http_exchange_listener(x);
	const struct config_route *route = x->route >= 0 ? &l->routes[x->route] : NULL;
	struct failure_facts facts = {.reason = x->reason,
		.status = x->phase == HTTP_PHASE_TUNNEL ? 101 : x->status,
		.host = server_name(x->conn),
		.client = &x->client,
		.listener = l,
		.route = route,
		.detail = x->why,
		.is_root = x->is_request && x->is_root,
		.is_maintenance = x->is_maintenance,
		.is_test = x->is_request && x->is_test && addr_ip_eq(&x->client, &x->conn->client)};
	char url[sizeof(((struct failure *)0)->detail)];
	const struct snapshot_server *server;

	if (!has_failed(x, route))
		return;
	if (x->log.host_len > 0)
		facts.host = span_of(x->log.bytes, x->log.host_len);
	if (assignment_has_backend(&x->assigned))
		facts.backend = http_exchange_generation(x)->backends[x->assigned.backend];
	facts.blamed = blamed_backend(x, route);
	server = assignment_server(&x->assigned, x->conn->loop);
	facts.server = server ? &server->addr : NULL;
	if (!facts.detail && x->reason == END_ANSWER_MALFORMED)
		facts.detail = x->head.error;
	if (x->reason == END_SERVER_RESET && x->has_broken_body) {
		facts.detail = x->response_body.error;
		facts.clue = failure_clue(CLUE_BROKEN_BODY, "");
	}
	if (route && (x->reason == END_UNAUTHORIZED || x->reason == END_AUTH_UNAVAILABLE))
		describe_auth(x, &facts, url, sizeof(url));
	if (x->reason == END_CONNECT_FAILED && facts.backend &&
		facts.backend->protocol == PROTOCOL_H2C)
		facts.detail = "or it does not speak HTTP/2";
	describe_folder(x, &facts);
	facts.peer = &x->conn->client;
	facts.forwarding_header = x->is_request ? forwarding_header(&x->head) : NULL;
	find_key(x, &facts);
	if (x->lost_node)
		describe_member(x, &facts);
	if (is_refused_by_other_route(x) && x->added_for == ADDED_FOR_SPELLING)
		describe_spelling(x, &facts, url, sizeof(url));
	else if (is_refused_by_other_route(x) && http_chain_lender(x))
		describe_inherited(x, &facts, url, sizeof(url));
	failure_report_add(x->conn->loop, &facts);
}

void http_failure_of_handshake(struct http_conn *c, enum end_reason reason)
{
	if (!c->is_check)
		failure_report_add(c->loop, &(struct failure_facts){.reason = reason,
						    .host = server_name(c),
						    .client = &c->client,
						    .listener = http_conn_listener(c)});
}

/* A connection that has sent nothing is a port probe, or a browser's spare connection. */
static bool has_conn_failed(const struct http_conn *c, enum end_reason reason)
{
	switch (reason) {
	case END_CLIENT_FLOOD:
		return true;
	case END_REQUEST_MALFORMED:
		return c->mux != NULL || c->requests == 0;
	case END_PROXY_MISSING:
	case END_PROXY_MALFORMED:
	case END_PROXY_REFUSED:
	case END_LIMIT_PER_SOURCE:
	case END_LIMIT_RATE:
	case END_LIMIT_MEMORY:
	case END_BANNED:
	case END_SOURCE_REFUSED:
	case END_NO_MEMORY:
		return c->requests == 0;
	case END_TLS_TIMEOUT:
	case END_TLS_CLOSED:
	case END_TLS_RESET:
		return server_name(c).n > 0;
	default: /* over TCP, http_failure_of_handshake() has reported these */
		return reason >= END_TLS_VERSION && reason <= END_TLS_FAILED && c->requests == 0 &&
		       http_conn_is_http3(c);
	}
}

void http_failure_of_conn(struct http_conn *c, enum end_reason reason)
{
	if (has_conn_failed(c, reason))
		http_failure_of_handshake(c, reason);
}
