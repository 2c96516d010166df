/* Cross-origin resource sharing: responds to preflight requests and adds headers to responses. */
#include "config/middleware/cors.h"

#include "data/http/respond.h"
#include "data/middleware/preflight.h"
#include "data/middleware/variables.h"
#include "http/bytes.h"

#include <stdio.h>

/* The value of Access-Control-Allow-Origin. It is empty if the origin is not allowed. */
struct allowed_origin {
	uint16_t n;
	uint8_t text[286]; /* a scheme, the longest host name and a port */
};

static bool is_allowed(const struct config_cors *conf, struct span origin)
{
	for (size_t i = 0; i < conf->origins.n; i++)
		if (http_same(origin, span_str(conf->origins.items[i])))
			return true;
	return conf->origin_regex && regex_match(conf->origin_regex, origin) == REGEX_MATCH;
}

static void set(struct http_edits *edits, const char *name, const char *value)
{
	if (value)
		http_edits_set(edits, span_str(name), span_str(value));
}

static void grant(const struct middleware_call *call, struct http_edits *edits)
{
	const struct config_cors *conf = call->settings;
	const struct allowed_origin *origin = call->state;

	if (origin->n > 0)
		http_edits_set(edits, span_str("Access-Control-Allow-Origin"),
			span_of(origin->text, origin->n));
	if (conf->credentials)
		set(edits, "Access-Control-Allow-Credentials", "true");
}

static enum middleware_result respond_to_preflight(const struct middleware_call *call)
{
	const struct config_cors *conf = call->settings;
	const struct allowed_origin *origin = call->state;
	struct http_edits edits = {.pool = http_conn_pool(call->x->conn)};
	const struct http_local_response response = {.status = 200, .edits = &edits};
	char seconds[24];

	/* Refusing another origin is the purpose of `cors`, and no failure. */
	if (origin->n > 0)
		preflight_report_refusals(call->x, call->head, conf);
	snprintf(seconds, sizeof(seconds), "%llu", (unsigned long long)conf->max_age_ms / 1000);
	grant(call, &edits);
	set(&edits, "Access-Control-Allow-Methods", conf->methods);
	set(&edits, "Access-Control-Allow-Headers", conf->headers);
	set(&edits, "Access-Control-Max-Age", seconds);
	http_respond(call->x, &response);
	http_edits_release(&edits);
	return MIDDLEWARE_RESPONDED;
}

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct config_cors *conf = call->settings;
	struct allowed_origin *allowed = call->state;
	struct span origin = request_header(call->x, call->head, span_str("Origin"));

	if (conf->any_origin) {
		allowed->text[allowed->n++] = '*';
	} else if (origin.n > 0 && origin.n <= sizeof(allowed->text) && is_allowed(conf, origin)) {
		memcpy(allowed->text, origin.p, origin.n);
		allowed->n = (uint16_t)origin.n;
	}
	if (call->x->request.method == HTTP_OPTIONS && origin.n > 0 &&
		request_header(call->x, call->head, span_str("Access-Control-Request-Method")).n >
			0)
		return respond_to_preflight(call);
	return MIDDLEWARE_CONTINUE;
}

static enum middleware_result on_response(
	const struct middleware_call *call, struct http_response *response)
{
	const struct config_cors *conf = call->settings;

	if (response->status < 200)
		return MIDDLEWARE_CONTINUE;
	grant(call, &response->edits);
	set(&response->edits, "Access-Control-Expose-Headers", conf->expose);
	if (!conf->any_origin)
		http_edits_require(&response->edits, span_str("Vary"), span_str("Origin"));
	return MIDDLEWARE_CONTINUE;
}

const struct middleware_hooks cors_hooks = {
	.state_size = sizeof(struct allowed_origin),
	.on_request = on_request,
	.on_response = on_response,
};
