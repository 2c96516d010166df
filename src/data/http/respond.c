#include "data/http/respond.h"

#include "base/wire.h"
#include "data/http/alt_svc.h"
#include "data/http/chain.h"
#include "data/http/misdirected.h"
#include "data/io/loop.h"
#include "data/io/tls.h"
#include "http/status.h"
#include "runtime/forwarding/cover.h"
#include "runtime/hsts.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

enum {
	HEAD_ROOM = 1024, /* bytes for a head, not counting Location */
	TEXT_MAX = 256,
};

static size_t length_of(const struct http_local_response *a)
{
	size_t n = HEAD_ROOM + (a->type ? strlen(a->type) : 0);

	for (unsigned i = 0; i < 5; i++)
		n += a->location[i].n;
	for (unsigned i = 0; i < 2; i++)
		n += a->headers[i].value ? strlen(a->headers[i].value) : 0;
	return n + (a->borrows_body ? 0 : a->body.n);
}

static void put_location(
	struct wire_writer *w, const struct http_edits *edits, const struct http_local_response *a)
{
	if (a->location[0].n == 0 || http_edits_has(edits, HTTP_EDIT_ADD, span_str("Location")))
		return;
	wire_put_text(w, "Location: ");
	for (unsigned i = 0; i < 5; i++)
		wire_put_bytes(w, a->location[i]);
	wire_put_text(w, "\r\n");
}

static void put_own(
	struct wire_writer *w, const struct http_edits *edits, const char *name, const char *value)
{
	if (!value || http_edits_has(edits, HTTP_EDIT_ADD, span_str(name)))
		return;
	wire_put_text(w, name);
	wire_put_text(w, ": ");
	wire_put_text(w, value);
	wire_put_text(w, "\r\n");
}

const char *http_hsts(const struct http_exchange *x)
{
	const struct config_listener *l = http_exchange_listener(x);
	struct span host =
		span_of(x->log.bytes, x->log.host_len); /* the request head may be gone */

	/* If the request is too broken to have a host, the browser applies the header to the SNI name. */
	if (l->has_route_hsts && host.n == 0 && x->conn->link.tls)
		host = tls_name(x->conn->link.tls);
	return hsts_value(l, x->route, host);
}

/* HSTS goes on every response over TLS (RFC 6797 7.2). */
void http_put_hsts(
	struct wire_writer *w, const struct http_exchange *x, const struct http_edits *edits)
{
	put_own(w, edits, "Strict-Transport-Security", http_hsts(x));
}

static void put_fields(struct wire_writer *w, struct http_exchange *x,
	const struct http_edits *edits, const struct http_local_response *a)
{
	char length[64];

	if (!http_edits_has(edits, HTTP_EDIT_REMOVE, span_str("Date")))
		put_own(w, edits, "Date", http_date(x->conn->http));
	http_put_hsts(w, x, edits);
	http_put_alt_svc(w, x, edits);
	put_location(w, edits, a);
	http_edits_write(edits, HTTP_EDIT_ADD | HTTP_EDIT_REQUIRE, w);
	put_own(w, edits, "Content-Type", a->type);
	for (size_t i = 0; i < sizeof(a->headers) / sizeof(a->headers[0]); i++)
		put_own(w, edits, a->headers[i].name, a->headers[i].value);
	snprintf(length, sizeof(length), "Content-Length: %zu\r\n", a->body.n);
	wire_put_text(w, length);
}

static void put_head(struct wire_writer *w, struct http_exchange *x, const struct http_edits *edits,
	const struct http_local_response *a)
{
	char line[64];

	snprintf(line, sizeof(line), "HTTP/1.1 %u %s\r\n", a->status, http_reason(a->status));
	wire_put_text(w, line);
	put_fields(w, x, edits, a);
	if (x->protocol->is_http1 && x->closes)
		wire_put_text(w, "Connection: close\r\n");
	else if (x->protocol->is_http1 && x->request.minor == 0)
		wire_put_text(w, "Connection: keep-alive\r\n");
	wire_put_text(w, "\r\n");
}

/* A backend counts the responses to its own requests, and a balancer's health check is no visitor. */
static void count_response(const struct http_exchange *x)
{
	struct counters *c = x->conn->loop->counters;

	if (assignment_has_backend(&x->assigned) || x->conn->is_check)
		return;
	counter_add(&c->own_classes[MIN(x->status / 100, COUNTERS_STATUS_CLASSES) - 1], 1);
	counters_count_code(c->own_codes, x->status);
}

/* Writes a local response to x->out. The body is copied unless it outlives the exchange. */
static bool write_response(struct http_exchange *x, const struct http_local_response *a,
	const struct http_edits *edits)
{
	struct buffers *pool = &x->conn->loop->buffers;
	bool with_body = x->request.method != HTTP_HEAD;
	size_t size = length_of(a) + edits->added_bytes;
	struct wire_writer w;

	if (edits->failed || !http_buffer_reserve(pool, &x->out, size))
		return false;
	x->closes |= x->conn->loop->draining;
	if (x->retires_on_failure)
		http_retire_if_failed(x, a->status);
	w = wire_write(x->out->bytes + x->out->end, http_buffer_room(x->out));
	put_head(&w, x, edits, a);
	if (with_body && !a->borrows_body)
		wire_put_bytes(&w, a->body);
	if (w.failed)
		return false;
	x->out->end += (uint32_t)wire_written(&w);
	if (with_body && a->borrows_body)
		x->rest = a->body;
	x->status = (uint16_t)a->status;
	count_response(x);
	return true;
}

void http_respond(struct http_exchange *x, const struct http_local_response *a)
{
	struct http_response response = {
		.status = a->status, .local = a, .edits.pool = http_conn_pool(x->conn)};

	/* An unread body would be mistaken for the next request. */
	if (x->request.body.kind != HTTP_BODY_NONE && !x->request_body.done)
		x->closes = true;
	x->body_filter = NULL;
	if (a->edits)
		http_edits_merge(&response.edits, a->edits);
	if ((!x->chain || http_chain_filter_response(x, &response)) &&
		!write_response(x, a, &response.edits))
		x->reason = END_NO_MEMORY;
	http_edits_release(&response.edits);
}

void http_respond_text(
	struct http_exchange *x, const struct http_local_response *head, const char *why)
{
	struct http_local_response a = *head;
	char text[TEXT_MAX];
	int n = snprintf(text, sizeof(text), "%u %s%s%s\n", a.status, http_reason(a.status),
		why ? ": " : "", why ? why : "");

	a.type = "text/plain; charset=utf-8";
	a.body = span_of(text, n < TEXT_MAX ? (size_t)n : TEXT_MAX - 1);
	http_respond(x, &a);
}

unsigned http_redirect_status(const struct http_request *r, unsigned status)
{
	if (r->method == HTTP_GET || r->method == HTTP_HEAD)
		return status;
	if (status == 301)
		return 308;
	return status == 302 ? 307 : status;
}

/* Returns the scheme that the client used. TLS may have ended at a trusted proxy. */
static const char *scheme_of(const struct http_exchange *x)
{
	return x->client_is_secure ? "https" : "http";
}

/* Returns the host of a redirect. The request's port is kept only if scheme and host stay the
 * same. */
static struct span host_of(const struct http_exchange *x, const struct config_redirect *to)
{
	if (to->host)
		return span_str(to->host);
	if (to->scheme && strcmp(to->scheme, scheme_of(x)) != 0)
		return x->request.host.host;
	return x->request.authority;
}

void http_respond_redirect(struct http_exchange *x, const struct config_redirect *to)
{
	const struct http_request *r = &x->request;
	struct http_local_response a = {.status = http_redirect_status(r, to->status)};
	bool has_path = r->path.p[0] == '/';

	a.location[0] = span_str(to->scheme ? to->scheme : scheme_of(x));
	a.location[1] = span_str("://");
	a.location[2] = host_of(x, to);
	a.location[3] = to->path ? span_str(to->path) : has_path ? r->path : span_str("/");
	a.location[4] = r->query;
	http_respond_text(x, &a, NULL);
}

void http_respond_fixed(struct http_exchange *x, const struct config_respond *with)
{
	const struct http_local_response a = {
		.status = with->status,
		.type = with->type,
		.body = span_of(with->body, with->body_len),
		.borrows_body = true,
	};

	http_respond(x, &a);
}

static bool has_server_up(const struct snapshot_backend *b)
{
	const struct balance_draw any = {0};

	return b->plan && !b->failing_open && balance_pick(b->plan, &any) != BALANCE_NONE;
}

void http_respond_health(struct http_exchange *x, const struct config_respond *of)
{
	const struct snapshot *v = loop_snapshot(x->conn->loop);
	const struct generation *g = http_exchange_generation(x);
	struct http_local_response a = {.status = 200, .headers = {{"Cache-Control", "no-store"}}};
	const char *why = NULL;

	for (size_t i = 0; i < of->n_healthy_if && !why; i++) {
		uint16_t slot = generation_backend_slot(g, (int)of->healthy_if[i]);

		if (g->backends[slot]->elsewhere && x->conn->is_check) /* it asks about this node */
			continue;
		if (x->restart.is_member_check && g->backends[slot]->restart_wait_ms > 0 &&
			(g->backends[slot]->elsewhere ||
				v->backends[slot].restart == RESTART_WAITING))
			continue;
		if (!has_server_up(&v->backends[slot]) &&
			forwarding_count_elsewhere(v, g->backends[slot]) == 0)
			why = g->backends[slot]->name;
	}
	if (why) {
		a.status = 503;
		a.headers[1] = (struct http_default_header){"Retry-After", "1"};
	}
	http_respond_text(x, &a, why ? "no server up" : NULL);
}

static const char allowed_methods[] = "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS";

void http_respond_options(struct http_exchange *x)
{
	const struct http_local_response a = {
		.status = 200, .headers = {{"Allow", allowed_methods}}};

	http_respond(x, &a);
}

void http_respond_not_allowed(struct http_exchange *x, const char *methods, const char *why)
{
	const struct http_local_response a = {
		.status = 405, .headers = {{"Allow", methods ? methods : allowed_methods}}};

	x->reason = END_REQUEST_UNSUPPORTED;
	x->why = why;
	http_respond_text(x, &a, why);
}

void http_respond_too_many(struct http_exchange *x, enum end_reason reason, uint64_t wait_us)
{
	char wait[16];
	struct http_local_response a = {.status = 429, .headers = {{"Retry-After", wait}}};

	snprintf(wait, sizeof(wait), "%u", (unsigned)(wait_us / 1000000) + 1);
	x->reason = (uint8_t)reason;
	http_respond_text(x, &a, NULL);
}
