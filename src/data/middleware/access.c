/* Responds with 403 to clients that the allow and deny lists exclude. */
#include "data/http/middleware.h"

static enum middleware_result admit_if(struct http_exchange *x, bool is_allowed)
{
	if (is_allowed)
		return MIDDLEWARE_CONTINUE;
	x->is_blameless = true;
	return middleware_refuse(x, 403, END_SOURCE_REFUSED, NULL);
}

static enum middleware_result allow(const struct middleware_call *call)
{
	return admit_if(
		call->x, addr_in_any(&call->x->client, call->group->allow, call->group->n_allow));
}

static enum middleware_result deny(const struct middleware_call *call)
{
	return admit_if(
		call->x, !addr_in_any(&call->x->client, call->group->deny, call->group->n_deny));
}

const struct middleware_hooks allow_hooks = {.on_request = allow};
const struct middleware_hooks deny_hooks = {.on_request = deny};
