/* Sets and removes request and response headers. */
#include "data/middleware/variables.h"
#include "http/bytes.h"
#include "http/reply.h"

static bool is_excepted(const struct middleware_call *call, const struct config_header *h)
{
	return h->n_except > 0 && addr_in_any(&call->x->client, h->except, h->n_except);
}

static void remove_all(const struct middleware_call *call, struct http_edits *edits,
	const struct config_header *headers, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!headers[i].add && !headers[i].regex && !is_excepted(call, &headers[i]))
			http_edits_remove(edits, span_str(headers[i].name));
}

/* Adds a rule's line. A cached error would outlast its cause, so an error gets a value that forbids caching. */
static void add(struct http_edits *edits, struct span name, struct span value, bool is_error)
{
	const char *uncached = is_error ? http_uncached_value(name, value) : NULL;

	if (uncached)
		http_edits_set(edits, name, span_str(uncached));
	else
		http_edits_add(edits, name, value);
}

/* Adds a copy of a received line with the matches of h->regex replaced. Drops an empty Cookie header. */
static void add_replaced(
	struct http_edits *edits, const struct config_header *h, struct span rest, bool is_error)
{
	uint8_t line[HTTP_HEAD_MAX];
	struct wire_writer w = wire_write(line, sizeof(line));

	while (rest.n > 0) {
		struct span part = h->each ? http_trim(http_take_until(&rest, ',')) : rest;
		enum regex_result result =
			regex_replace_marked(h->regex, part, h->replacement, &w, &(size_t){0});

		if (result == REGEX_NO_MATCH)
			wire_put_bytes(&w, part);
		w.failed |= result < REGEX_NO_MATCH;
		if (!h->each)
			break;
		wire_put_bytes(&w, span_str(rest.n > 0 ? ", " : ""));
	}
	edits->is_too_large |= w.failed;
	edits->failed |= w.failed || !http_is_text(span_of(line, wire_written(&w)));
	if (wire_written(&w) > 0 || !http_is(span_str(h->name), "cookie"))
		add(edits, span_str(h->name), span_of(line, wire_written(&w)), is_error);
}

/* Applies h->regex to the lines of `head` that earlier edits have kept. */
static void replace_received(struct http_edits *edits, const struct config_header *h,
	const struct http_head *head, struct span bytes, bool is_error)
{
	for (unsigned i = 0; i < head->n_fields; i++) {
		const struct http_field *f = &head->fields[i];
		struct http_edited_line line = {.name = http_part(bytes, f->name)};

		if (!http_same(line.name, span_str(h->name)) || !http_edits_apply(edits, f, &line))
			continue;
		/* In both directions, the rule sees an ETag as the server has issued it. */
		if (line.replaced && head->kind == HTTP_REQUEST)
			add_replaced(edits, h, line.prefix, is_error);
		else
			add_replaced(edits, h, http_part(bytes, f->value), is_error);
	}
	http_edits_drop_received(edits, span_str(h->name));
}

/* Expands the templates into the call's state. This precedes all edits, so that a template can read
 * a header that the same group removes. An empty result adds no header. */
static enum middleware_result expand_all(
	const struct middleware_call *call, const struct config_header *headers, size_t n)
{
	struct http_edits *expanded = call->state;

	for (size_t i = 0; i < n; i++) {
		struct span value;

		if (!headers[i].template || is_excepted(call, &headers[i]))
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

/* Replaces the listed headers. A name that is listed twice yields two lines. `head` is the received
 * message, and is empty for a local response. */
static void set_all(const struct middleware_call *call, struct http_edits *edits,
	const struct config_header *headers, size_t n, struct span head, bool is_error)
{
	const struct http_edits *expanded = call->state;
	struct span name, value;

	remove_all(call, edits, headers, n);
	for (const struct config_header *h = headers; n > 0; h++, n--) {
		if (h->regex && head.n > 0)
			replace_received(edits, h, &call->x->head, head, is_error);
		else if (!h->regex && !h->template && !is_excepted(call, h))
			add(edits, span_str(h->name), span_str(h->value), is_error);
	}
	edits->failed |= expanded->failed;
	for (size_t at = 0; expanded->pool && http_edits_next_added(expanded, &at, &name, &value);)
		add(edits, name, value, is_error);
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
	remove_all(call, &call->x->request_edits, h->request_remove, h->n_request_remove);
	set_all(call, &call->x->request_edits, h->request_set, h->n_request_set, call->head, false);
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

/* An error page or a login's redirect can have any status. */
static bool reports_error(const struct http_exchange *x, const struct http_response *response)
{
	return response->status >= 400 || x->reason != END_ANSWERED || middleware_has_error_page(x);
}

static enum middleware_result edit_response(
	const struct middleware_call *call, struct http_response *response)
{
	const struct config_headers *h = &call->group->headers;

	remove_all(call, &response->edits, h->response_remove, h->n_response_remove);
	set_all(call, &response->edits, h->response_set, h->n_response_set,
		response->upstream ? response->head : span_of(NULL, 0),
		reports_error(call->x, response));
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
