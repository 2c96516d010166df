/* Responds with 403 to clients that the allow and deny lists exclude. */
#include "config/routing/addr_set.h"
#include "data/http/access/outsider.h"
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
	bool is_listed = addr_set_has(call->group->allow_set, &call->x->client);

	if (is_listed)
		http_outsider_report(call->x, call->head, call->group->allow_set);
	return admit_if(call->x, is_listed);
}

static enum middleware_result deny(const struct middleware_call *call)
{
	return admit_if(call->x, !addr_set_has(call->group->deny_set, &call->x->client));
}

const struct middleware_hooks allow_hooks = {.on_request = allow};
const struct middleware_hooks deny_hooks = {.on_request = deny};
