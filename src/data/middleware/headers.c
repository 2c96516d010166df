/* Sets and removes request and response headers. */
#include "data/middleware/variables.h"
#include "http/bytes.h"

static void remove_all(struct http_edits *edits, const struct config_header *headers, size_t n)
{
	for (size_t i = 0; i < n; i++)
		http_edits_remove(edits, span_str(headers[i].name));
}

/* Expands the templates into the call's state. This precedes all edits, so that a template can read
 * a header that the same group removes. An empty result adds no header. */
static enum middleware_result expand_all(
	const struct middleware_call *call, const struct config_header *headers, size_t n)
{
	struct http_edits *expanded = call->state;

	for (size_t i = 0; i < n; i++) {
		struct span value;

		if (!headers[i].template)
			continue;
		expanded->pool = http_conn_pool(call->x->conn);
		if (http_is(span_str(headers[i].name), "location"))
			value = request_expand_location(
				call->x, call->head, headers[i].template, 0);
		else
			value = request_expand(call->x, call->head, headers[i].template, 0);
		if (!value.p || expanded->added_bytes + value.n > LOOP_SCRATCH_BYTES)
			return middleware_refuse(call->x, 431, END_REQUEST_TOO_LARGE,
				"computed headers exceed 16 KiB");
		if (value.n > 0)
			http_edits_add(expanded, span_str(headers[i].name), value);
	}
	return MIDDLEWARE_CONTINUE;
}

/* Replaces the listed headers. A name that is listed twice yields two lines. */
static void set_all(struct http_edits *edits, const struct config_header *headers, size_t n,
	const struct http_edits *expanded)
{
	remove_all(edits, headers, n);
	for (size_t i = 0; i < n; i++)
		if (!headers[i].template)
			http_edits_add(
				edits, span_str(headers[i].name), span_str(headers[i].value));
	if (expanded->pool)
		http_edits_merge(edits, expanded);
}

static void on_end(const struct middleware_call *call)
{
	http_edits_release(call->state);
}

static enum middleware_result edit_request(const struct middleware_call *call)
{
	const struct config_headers *h = &call->group->headers;

	if (expand_all(call, h->request_set, h->n_request_set) != MIDDLEWARE_CONTINUE)
		return MIDDLEWARE_RESPONDED;
	remove_all(&call->x->request_edits, h->request_remove, h->n_request_remove);
	set_all(&call->x->request_edits, h->request_set, h->n_request_set, call->state);
	return MIDDLEWARE_CONTINUE;
}

const struct middleware_hooks request_headers_hooks = {
	.state_size = sizeof(struct http_edits),
	.on_request = edit_request,
	.on_end = on_end,
};

/* Expands the response templates now, because the request head is gone when the response arrives. */
static enum middleware_result prepare_response(const struct middleware_call *call)
{
	const struct config_headers *h = &call->group->headers;

	return expand_all(call, h->response_set, h->n_response_set);
}

static enum middleware_result edit_response(
	const struct middleware_call *call, struct http_response *response)
{
	const struct config_headers *h = &call->group->headers;

	remove_all(&response->edits, h->response_remove, h->n_response_remove);
	set_all(&response->edits, h->response_set, h->n_response_set, call->state);
	/* The site's policy would block the script of the challenge page, which has its own. */
	if (call->x->reason == END_CHALLENGED)
		http_edits_remove(&response->edits, span_str("Content-Security-Policy"));
	return MIDDLEWARE_CONTINUE;
}

const struct middleware_hooks response_headers_hooks = {
	.state_size = sizeof(struct http_edits),
	.on_request = prepare_response,
	.on_response = edit_response,
	.on_end = on_end,
};
