/* Replaces error responses, from servers or local, with a fixed page, a redirect, or a page that a
 * backend serves. */
#include "data/http/respond.h"
#include "data/middleware/subrequest.h"
#include "data/middleware/variables.h"
#include "http/bytes.h"
#include "http/rewrite.h"

enum { FETCH_TIMEOUT_MS = 5000 };

struct replacement {
	struct http_buffer *request_head; /* saved if a page has a template */
	struct subrequest fetch;
	struct http_edits headers;
	uint16_t status, original_status;
};

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct config_middleware *m = call->group;
	struct replacement *r = call->state;

	for (size_t i = 0; i < m->n_error_pages && !r->request_head; i++)
		if (!m->error_pages[i].body.p && http_buffer_reserve(http_conn_pool(call->x->conn),
							 &r->request_head, call->head.n))
			http_buffer_put(r->request_head, call->head);
	return MIDDLEWARE_CONTINUE;
}

static const struct config_error_page *find_page(
	const struct config_middleware *m, const struct http_response *response)
{
	for (size_t i = 0; i < m->n_error_pages; i++) {
		const struct config_error_page *page = &m->error_pages[i];

		if (page->unreadable || (page->local_only && response->upstream))
			continue;
		for (size_t k = 0; k < page->n_statuses; k++)
			if (response->status >= page->statuses[k].from &&
				response->status <= page->statuses[k].to)
				return page;
	}
	return NULL;
}

/* --- headers that survive the replacement --- */

/* Keeps WWW-Authenticate, Retry-After and Allow, which a client needs in order to log in or retry. */
static void keep_header(struct http_edits *kept, struct span name, struct span value)
{
	if ((http_is(name, "www-authenticate") || http_is(name, "retry-after") ||
		    http_is(name, "allow")) &&
		http_is_text(value))
		http_edits_add(kept, name, value);
}

static void keep_headers(
	struct http_edits *kept, const struct http_head *h, const struct http_response *response)
{
	const struct http_local_response *local = response->local;
	struct span name, value;

	for (unsigned i = 0; response->upstream && i < h->n_fields; i++)
		keep_header(kept, http_part(response->head, h->fields[i].name),
			http_part(response->head, h->fields[i].value));
	for (size_t i = 0; local && i < sizeof(local->headers) / sizeof(local->headers[0]); i++)
		if (local->headers[i].value)
			keep_header(kept, span_str(local->headers[i].name),
				span_str(local->headers[i].value));
	for (size_t at = 0; http_edits_next_added(&response->edits, &at, &name, &value);)
		keep_header(kept, name, value);
}

/* --- pages from a backend --- */

static void respond_with_fetched(struct replacement *r)
{
	const struct http_local_response fallback = {
		.status = r->original_status, .edits = &r->headers};

	if (r->fetch.status != 0)
		subrequest_relay(&r->fetch, r->status, &r->headers);
	else
		http_respond_text(r->fetch.parent, &fallback, NULL);
}

static void on_fetched(struct subrequest *s)
{
	struct http_exchange *x = s->parent;

	if (x->phase != HTTP_PHASE_SUSPENDED) /* the suspension has timed out */
		return;
	x->phase = HTTP_PHASE_LOCAL;
	respond_with_fetched(container_of(s, struct replacement, fetch));
	x->protocol->drive(x);
}

/* Requests the page from a backend. Returns false if text from the request has made the URI invalid. */
static bool fetch(struct replacement *r, int backend, struct span uri)
{
	/* These headers refer to the original resource, and could empty or truncate the error page. */
	static const char *const conditions[] = {"Range", "If-Range", "If-Match", "If-None-Match",
		"If-Modified-Since", "If-Unmodified-Since"};
	const struct subrequest_target to = {backend, uri, FETCH_TIMEOUT_MS, on_fetched};
	const uint8_t *query = memchr(uri.p, '?', uri.n);
	struct http_exchange *x = r->fetch.parent;

	if (!http_is_all(uri, HTTP_BYTE_TARGET | HTTP_BYTE_HIGH) ||
		http_path_climbs(span_of(uri.p, query ? (size_t)(query - uri.p) : uri.n)))
		return false;
	for (size_t i = 0; i < sizeof(conditions) / sizeof(conditions[0]); i++)
		http_edits_remove(&r->fetch.x->request_edits, span_str(conditions[i]));
	if (subrequest_send(&r->fetch, http_buffer_held(r->request_head), &to))
		respond_with_fetched(r);
	else
		http_exchange_suspend(x);
	return true;
}

/* --- responses --- */

/* The exchange no longer has its request head, so the template reads a copy of the request. Returns
 * false if the original response must stay. */
static bool respond_from_template(
	struct http_exchange *x, struct replacement *r, const struct config_error_page *page)
{
	const struct http_local_response redirect = {.status = r->status, .edits = &r->headers};
	struct span head = http_buffer_held(r->request_head), url;

	if (head.n == 0 || !subrequest_prepare(&r->fetch, x, head))
		return false;
	/* The page's server may trust the user name in credentials that have not been verified. */
	if (page->path && middleware_lacks_login(x))
		http_edits_remove(&r->fetch.x->request_edits, span_str("Authorization"));
	url = page->path ? request_expand(r->fetch.x, head, page->path, r->original_status)
			 : request_expand_location(
				   r->fetch.x, head, page->redirect, r->original_status);
	if (url.n == 0)
		return false;
	if (page->path)
		return fetch(r, page->backend, url);
	http_edits_add(&r->headers, span_str("Location"), url);
	http_respond_text(x, &redirect, NULL);
	return true;
}

static enum middleware_result on_response(
	const struct middleware_call *call, struct http_response *response)
{
	const struct config_error_page *page =
		response->status >= 400 ? find_page(call->group, response) : NULL;
	struct replacement *r = call->state;
	struct http_exchange *x = call->x;

	if (!page || !middleware_claim_error_page(x))
		return MIDDLEWARE_CONTINUE;
	r->original_status = (uint16_t)response->status;
	/* Any 2xx status would tell an HTTP/2 client that its WebSocket is open. */
	r->status = page->status && !x->asks_tunnel ? page->status : r->original_status;
	r->headers.pool = http_conn_pool(x->conn);
	keep_headers(&r->headers, &x->head, response);
	for (size_t i = 0; i < page->n_headers; i++)
		http_edits_remove(&r->headers, span_str(page->headers[i].name));
	for (size_t i = 0; i < page->n_headers; i++)
		http_edits_add(&r->headers, span_str(page->headers[i].name),
			span_str(page->headers[i].value));
	if (!page->body.p)
		return respond_from_template(x, r, page) ? MIDDLEWARE_RESPONDED
							 : MIDDLEWARE_CONTINUE;
	http_respond(x, &(struct http_local_response){.status = r->status,
				.type = page->type,
				.body = page->body,
				.borrows_body = true,
				.edits = &r->headers});
	return MIDDLEWARE_RESPONDED;
}

static void on_end(const struct middleware_call *call)
{
	struct replacement *r = call->state;

	subrequest_release(&r->fetch);
	http_edits_release(&r->headers);
	http_buffer_drop(http_conn_pool(call->x->conn), &r->request_head);
}

const struct middleware_hooks error_pages_hooks = {
	.name = "error_pages",
	.state_size = sizeof(struct replacement),
	.on_request = on_request,
	.on_response = on_response,
	.on_end = on_end,
};
