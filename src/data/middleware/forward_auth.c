/* Asks an external service whether a request may pass. Only a complete 2xx response lets it pass.
 * Any other response goes to the client. If servers can read the path in several ways, the service
 * must accept each of them. */
#include "data/http/chain.h"
#include "data/http/hop.h"
#include "data/middleware/subrequest.h"
#include "data/middleware/variables.h"
#include "http/bytes.h"
#include "http/path.h"
#include "http/paths/readings.h"
#include "http/rewrite.h"
#include "runtime/access/added.h"
#include "runtime/access/rewritten.h"
#include "runtime/access/spellings.h"

enum { CHECKS_MAX = 16 };

struct forward_auth {
	struct subrequest request;
	struct http_edits response_headers; /* from the service, for the client */
	struct http_edits identity;	    /* from the service, for the server */
	unsigned n_sent, n_checks;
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

/* Saves the headers and cookies to copy from the service's response. The client's own copies of
 * these headers are removed even if the service sends none. */
static void save_identity(const struct middleware_call *call)
{
	const struct config_forward_auth *conf = &call->group->forward_auth;
	struct forward_auth *auth = call->state;
	struct span name, value;

	for (size_t i = 0; i < conf->copy_headers.n; i++)
		http_edits_remove(&auth->identity, span_str(conf->copy_headers.items[i]));
	for (size_t at = 0; subrequest_next_header(&auth->request, &at, &name, &value);) {
		if (is_listed(&conf->copy_headers, name, http_same))
			http_edits_add(&auth->identity, name, value);
		if (http_is(name, "set-cookie") &&
			is_listed(&conf->copy_cookies, cookie_name(value), span_eq)) {
			http_edits_add(&auth->response_headers, name, value);
			/* Another node would present the session that has just been replaced. */
			call->x->spread.to = 0;
		}
	}
}

/* Acts on the service's response. Returns MIDDLEWARE_CONTINUE if the service accepted the request. */
static enum middleware_result decide(const struct middleware_call *call)
{
	struct forward_auth *auth = call->state;
	unsigned status = auth->request.status;

	auth->identity.pool = auth->response_headers.pool = http_conn_pool(call->x->conn);
	call->x->auth_status = status < 200 ? 0 : (uint16_t)status;
	/* The sender's service has accepted the request, so the sender can use its own copy. */
	if ((status < 200 || status >= 300) && call->x->spread.is_received &&
		http_hop_may_decline(call->x)) {
		http_hop_decline(call->x, END_AUTH_UNAVAILABLE);
		return MIDDLEWARE_RESPONDED;
	}
	if (status < 200)
		return middleware_refuse(call->x, 500, END_AUTH_UNAVAILABLE,
			"the authentication service is unavailable");
	if (status >= 300) {
		call->x->reason = status >= 500 ? END_AUTH_UNAVAILABLE : END_UNAUTHORIZED;
		subrequest_relay(&auth->request, status, &auth->response_headers);
		return MIDDLEWARE_RESPONDED;
	}
	call->x->auth_backend = 0;
	if (auth->n_sent == 1)
		save_identity(call);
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

static void filter_headers(const struct middleware_call *call, struct http_exchange *sub)
{
	/* Some services prefer these to X-Forwarded-*, so a client could name another resource. */
	static const char *const overrides[] = {
		"X-Original-URL", "X-Original-URI", "X-Original-Method"};
	const struct config_forward_auth *conf = &call->group->forward_auth;
	struct http_edits *edits = &sub->request_edits;

	for (size_t i = 0; i < sizeof(overrides) / sizeof(overrides[0]); i++)
		http_edits_drop_received(edits, span_str(overrides[i]));
	for (unsigned i = 0; conf->request_headers.n > 0 && i < sub->head.n_fields; i++) {
		const struct http_field *field = &sub->head.fields[i];
		struct span name = http_part(call->head, field->name);

		if (!is_listed(&conf->request_headers, name, http_field_same))
			http_edits_drop_received(edits, name);
		else if (is_listed(&conf->copy_headers, name, http_same) && field->id == HTTP_OTHER)
			http_edits_rewrite(edits, field, name,
				span_str("")); /* restores a header that on_start() dropped */
	}
}

/* Writes the path for check number `wanted`. Check 0 uses the path as sent, because a login
 * redirects back to it. Each further check uses another interpretation of it. Returns the number of
 * checks, or 0 if there are too many. */
static __attribute__((noinline)) unsigned put_reading(
	struct wire_writer *w, struct span path, unsigned wanted)
{
	struct http_readings readings;
	unsigned n = 1;

	if (!http_readings_list_encoded(path, &readings))
		return 0;
	for (size_t i = 0; i < readings.n; i++) {
		bool is_new = !span_eq(readings.paths[i], path);

		for (size_t k = 0; k < i && is_new; k++)
			is_new = !span_eq(readings.paths[i], readings.paths[k]);
		if (is_new && n++ == wanted)
			wire_put_bytes(w, readings.paths[i]);
	}
	return n <= CHECKS_MAX ? n : 0;
}

/* A service can have rules for paths too, so it is also asked about the path as the protected route spells it. Returns
 * whether that is another, and writes it if `w` is not NULL. */
static __attribute__((noinline)) bool put_protected_path(
	const struct middleware_call *call, struct span path, struct wire_writer *w)
{
	struct http_exchange *x = call->x;
	const struct config_route *r = &http_exchange_listener(x)->routes[middleware_route(x)];
	uint8_t clean[HTTP_HEAD_MAX], buf[HTTP_HEAD_MAX];
	char host[HOSTNAME_SIZE];
	struct match_input in = http_exchange_match_input(x, &x->request, host);
	struct span found;

	in.listener = http_exchange_listener(x);
	in.head = &x->head;
	in.bytes = call->head;
	found = spellings_as_protected(r, &in, span_of(clean, http_path_clean(path, clean)), buf);
	if (found.n == 0) /* a rewrite may have made the spelling */
		found = spellings_as_protected(
			r, &in, span_of(clean, http_path_clean(request_path(x), clean)), buf);
	if (found.n == 0 || !http_is_all(found, HTTP_BYTE_TARGET | HTTP_BYTE_HIGH))
		return false;
	if (w)
		wire_put_bytes(w, found);
	return true;
}

/* An entry of `paths` takes the other letter cases itself. */
static bool is_other_spelling(const struct http_exchange *x, struct span path)
{
	const struct config_route *r =
		x->route >= 0 ? &http_exchange_listener(x)->routes[x->route] : NULL;

	return path.p[0] == '/' && (x->added_for == ADDED_FOR_SPELLING ||
					   (!x->added_for && r && r->any_case &&
						   !http_path_begins(path, span_str(r->path))));
}

static void describe_request(const struct middleware_call *call, struct forward_auth *auth)
{
	const struct http_exchange *x = call->x;
	struct http_edits *edits = &auth->request.x->request_edits;
	/* The rule of another route runs after the rewrites of the request's own, which it does not expect. */
	struct span path = x->added_for && http_chain_client_path(x, &(struct span){0})
				   ? middleware_received_path(x)
				   : request_path(x);
	uint8_t uri[HTTP_HEAD_MAX], alias[HTTP_HEAD_MAX];
	struct wire_writer w = wire_write(alias, sizeof(alias));

	/* The service may have rules for paths, so it must hear of the protected one. */
	if (x->added_for == ADDED_FOR_REWRITE) {
		rewritten_put_alias(
			&w, http_exchange_listener(x), middleware_route(x), request_path(x));
		edits->failed |= w.failed;
		path = wire_written(&w) > 0 ? span_of(alias, wire_written(&w)) : span_str("/");
	}
	w = wire_write(uri, sizeof(uri));
	if (auth->n_sent == 0)
		wire_put_bytes(&w, path);
	auth->n_checks = http_path_is_plain(path) ? 1 : put_reading(&w, path, auth->n_sent);
	if (auth->n_checks > 0 && is_other_spelling(x, path))
		auth->n_checks +=
			put_protected_path(call, path, auth->n_sent == auth->n_checks ? &w : NULL);
	wire_put_bytes(&w, x->request.query);
	edits->failed |= w.failed;
	http_edits_set(edits, span_str("X-Forwarded-Method"), x->request.method_text);
	http_edits_set(edits, span_str("X-Forwarded-Uri"), span_of(uri, wire_written(&w)));
}

/* Detects a forward_auth.url that leads back through this middleware. Such a loop would use up all
 * connections. */
static bool is_own_request(const struct middleware_call *call)
{
	const struct config_forward_auth *conf = &call->group->forward_auth;

	return http_same(call->x->request.authority, span_str(conf->authority)) &&
	       span_eq(http_part(call->head, call->x->head.target), span_str(conf->target)) &&
	       request_header(call->x, call->head, span_str("X-Forwarded-Uri")).n > 0;
}

static void on_done(struct subrequest *s)
{
	middleware_resume(s->parent);
}

static enum middleware_result refuse_path(struct http_exchange *x)
{
	return middleware_refuse(x, 400, END_REQUEST_MALFORMED, "the path is ambiguous");
}

static enum middleware_result send_check(const struct middleware_call *call)
{
	const struct config_forward_auth *conf = &call->group->forward_auth;
	const struct subrequest_target to = {
		conf->backend, span_str(conf->target), conf->timeout_ms, on_done};
	struct forward_auth *auth = call->state;
	struct subrequest *s = &auth->request;

	call->x->auth_backend = (uint32_t)conf->backend + 1;
	call->x->auth_status = 0;
	if (!subrequest_prepare(s, call->x, call->head))
		return decide(call);
	s->discards_success_body = true;
	s->x->is_auth_request = true;
	s->x->server_host = span_str(conf->authority);
	filter_headers(call, s->x);
	describe_request(call, auth);
	if (auth->n_sent++ >= auth->n_checks)
		return refuse_path(call->x);
	return subrequest_send(s, call->head, &to) ? decide(call) : MIDDLEWARE_SUSPEND;
}

/* --- hooks --- */

/* Resolves "..", so that all middleware, the service and the server get the same path. */
static __attribute__((noinline)) enum middleware_result resolve_path(struct http_exchange *x)
{
	uint8_t clean[HTTP_HEAD_MAX];
	struct span path = span_of(clean, http_path_clean(x->request.path, clean));

	return !http_path_climbs(path) && middleware_set_path(x, path) ? MIDDLEWARE_CONTINUE
								       : refuse_path(x);
}

static enum middleware_result on_start(const struct middleware_call *call)
{
	const struct config_forward_auth *conf = &call->group->forward_auth;
	struct http_exchange *x = call->x;

	for (size_t i = 0; i < conf->copy_headers.n; i++)
		if (!config_is_credential_header(conf->copy_headers.items[i]))
			http_edits_drop_received(
				&x->request_edits, span_str(conf->copy_headers.items[i]));
	return http_path_climbs(x->request.path) ? resolve_path(x) : MIDDLEWARE_CONTINUE;
}

/* Sends the remaining checks for as long as the service accepts them. */
static enum middleware_result proceed(
	const struct middleware_call *call, enum middleware_result last)
{
	struct forward_auth *auth = call->state;

	while (last == MIDDLEWARE_CONTINUE && auth->n_sent < auth->n_checks)
		last = send_check(call);
	if (last == MIDDLEWARE_CONTINUE) {
		http_edits_merge(&call->x->request_edits, &auth->identity);
		http_edits_release(&auth->identity);
	}
	return last;
}

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct config *c = http_exchange_generation(call->x)->config;
	const struct config_backend *service = &c->backends[call->group->forward_auth.backend];

	/* The service lives on the site's nodes, and none of them has taken the request. Or it is a
	 * container without an address. */
	if (service->elsewhere || service->is_unconfirmed)
		return middleware_refuse(call->x, 503, END_NO_SERVER, NULL);
	if (!is_own_request(call))
		return proceed(call, send_check(call));
	return middleware_refuse(call->x, 500, END_AUTH_UNAVAILABLE,
		"forward_auth.url itself requires forward authentication");
}

static enum middleware_result on_resume(const struct middleware_call *call)
{
	return proceed(call, decide(call));
}

static void release(const struct middleware_call *call)
{
	struct forward_auth *auth = call->state;

	subrequest_release(&auth->request);
	http_edits_release(&auth->response_headers);
	http_edits_release(&auth->identity);
}

const struct middleware_hooks forward_auth_hooks = {
	.name = "forward_auth",
	.state_size = sizeof(struct forward_auth),
	.timeout_reason = END_AUTH_UNAVAILABLE,
	.asks_service = true,
	.on_start = on_start,
	.on_request = on_request,
	.on_resume = on_resume,
	.on_cancel = release,
	.on_response = on_response,
	.on_end = release,
};
