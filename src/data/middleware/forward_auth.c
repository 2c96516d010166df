/* Asks an external service whether a request may pass. Only a complete 2xx response lets it pass.
 * Any other response goes to the client. */
#include "data/middleware/subrequest.h"
#include "data/middleware/variables.h"
#include "http/bytes.h"

struct forward_auth {
	struct subrequest request;
	struct http_edits response_headers; /* from the service, for the client */
};

static bool is_listed(
	const struct config_strings *list, struct span name, bool (*same)(struct span, struct span))
{
	for (size_t i = 0; i < list->n; i++)
		if (same(name, span_str(list->items[i])))
			return true;
	return false;
}

/* --- the service's response --- */

static struct span cookie_name(struct span set_cookie)
{
	const uint8_t *end = memchr(set_cookie.p, '=', set_cookie.n);

	return http_trim(span_of(set_cookie.p, end ? (size_t)(end - set_cookie.p) : 0));
}

/* The client's copies of the headers are removed even if the service sends none. */
static void copy_identity(const struct middleware_call *call)
{
	const struct config_forward_auth *conf = call->settings;
	struct forward_auth *auth = call->state;
	struct span name, value;

	for (size_t i = 0; i < conf->copy_headers.n; i++)
		http_edits_remove(&call->x->request_edits, span_str(conf->copy_headers.items[i]));
	for (size_t at = 0; subrequest_next_header(&auth->request, &at, &name, &value);) {
		if (is_listed(&conf->copy_headers, name, http_same))
			http_edits_add(&call->x->request_edits, name, value);
		if (http_is(name, "set-cookie") &&
			is_listed(&conf->copy_cookies, cookie_name(value), span_eq))
			http_edits_add(&auth->response_headers, name, value);
	}
}

static enum middleware_result decide(const struct middleware_call *call)
{
	struct forward_auth *auth = call->state;
	unsigned status = auth->request.status;

	auth->response_headers.pool = http_conn_pool(call->x->conn);
	if (status < 200) {
		http_exchange_refuse(call->x, 500, END_AUTH_UNAVAILABLE,
			"the authentication service is unavailable");
		return MIDDLEWARE_RESPONDED;
	}
	if (status >= 300) {
		call->x->reason = status >= 500 ? END_AUTH_UNAVAILABLE : END_UNAUTHORIZED;
		subrequest_relay(&auth->request, status, &auth->response_headers);
		return MIDDLEWARE_RESPONDED;
	}
	copy_identity(call);
	subrequest_release(&auth->request);
	return MIDDLEWARE_CONTINUE;
}

static enum middleware_result on_response(
	const struct middleware_call *call, struct http_response *response)
{
	const struct forward_auth *auth = call->state;

	http_edits_merge(&response->edits, &auth->response_headers);
	return MIDDLEWARE_CONTINUE;
}

/* --- the request to the service --- */

static void filter_headers(const struct middleware_call *call, struct http_edits *edits)
{
	/* Some services prefer these to X-Forwarded-*, so a client could name another resource. */
	static const char *const overrides[] = {
		"X-Original-URL", "X-Original-URI", "X-Original-Method"};
	const struct config_forward_auth *conf = call->settings;

	for (size_t i = 0; i < sizeof(overrides) / sizeof(overrides[0]); i++)
		http_edits_drop_received(edits, span_str(overrides[i]));
	for (unsigned i = 0; conf->request_headers.n > 0 && i < call->x->head.n_fields; i++) {
		struct span name = http_part(call->head, call->x->head.fields[i].name);

		if (!is_listed(&conf->request_headers, name, http_same))
			http_edits_drop_received(edits, name);
	}
}

static void describe_request(const struct http_exchange *x, struct http_edits *edits)
{
	uint8_t uri[HTTP_HEAD_MAX];
	struct wire_writer w = wire_write(uri, sizeof(uri));

	wire_put_bytes(&w, request_path(x));
	wire_put_bytes(&w, x->request.query);
	edits->failed |= w.failed;
	http_edits_set(edits, span_str("X-Forwarded-Method"), x->request.method_text);
	http_edits_set(edits, span_str("X-Forwarded-Uri"), span_of(uri, wire_written(&w)));
}

/* A URL that leads back through this middleware would use up all connections. */
static bool is_own_request(const struct middleware_call *call)
{
	const struct config_forward_auth *conf = call->settings;

	return http_same(call->x->request.authority, span_str(conf->authority)) &&
	       span_eq(http_part(call->head, call->x->head.target), span_str(conf->target)) &&
	       request_header(call->x, call->head, span_str("X-Forwarded-Uri")).n > 0;
}

static void on_done(struct subrequest *s)
{
	middleware_resume(s->parent);
}

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct config_forward_auth *conf = call->settings;
	const struct subrequest_target to = {
		conf->backend, span_str(conf->target), conf->timeout_ms, on_done};
	struct subrequest *s = &((struct forward_auth *)call->state)->request;

	if (is_own_request(call)) {
		http_exchange_refuse(call->x, 500, END_AUTH_UNAVAILABLE,
			"forward_auth.url itself requires forward authentication");
		return MIDDLEWARE_RESPONDED;
	}
	if (!subrequest_prepare(s, call->x, call->head))
		return decide(call);
	s->discards_success_body = true;
	s->x->is_auth_request = true;
	s->x->server_host = span_str(conf->authority);
	filter_headers(call, &s->x->request_edits);
	describe_request(call->x, &s->x->request_edits);
	return subrequest_send(s, call->head, &to) ? decide(call) : MIDDLEWARE_SUSPEND;
}

static void release(const struct middleware_call *call)
{
	struct forward_auth *auth = call->state;

	subrequest_release(&auth->request);
	http_edits_release(&auth->response_headers);
}

static const void *settings_of(const struct config_middleware *m)
{
	return m->forward_auth.url ? &m->forward_auth : NULL;
}

const struct middleware_type forward_auth_middleware = {
	.name = "forward_auth",
	.state_size = sizeof(struct forward_auth),
	.timeout_reason = END_AUTH_UNAVAILABLE,
	.settings_of = settings_of,
	.on_request = on_request,
	.on_resume = decide,
	.on_cancel = release,
	.on_response = on_response,
	.on_end = release,
};
