/* Responds with 413 to a request whose body exceeds max_body. */
#include "data/http/middleware.h"

struct body_limit {
	uint64_t max, received;
};

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct http_body *body = &call->x->request.body;
	struct body_limit *limit = call->state;

	limit->max = call->group->max_body;
	if (body->kind != HTTP_BODY_LENGTH || body->length <= limit->max)
		return MIDDLEWARE_CONTINUE;
	return middleware_refuse(
		call->x, 413, END_REQUEST_TOO_LARGE, "the request body exceeds max_body");
}

static bool accepts_body(const struct middleware_call *call, size_t n)
{
	struct body_limit *limit = call->state;

	limit->received += n;
	return limit->received <= limit->max;
}

const struct middleware_hooks max_body_hooks = {
	.state_size = sizeof(struct body_limit),
	.on_request = on_request,
	.accepts_body = accepts_body,
};
