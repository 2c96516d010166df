/* Reports the responses that an auto_ban rule counts. The control thread decides on the ban. */
#include "data/http/middleware.h"
#include "data/io/loop.h"
#include "runtime/access/added.h"

static enum middleware_result on_response(
	const struct middleware_call *call, struct http_response *response)
{
	const struct config_auto_ban *rule = &call->group->auto_ban;
	struct http_exchange *x = call->x;

	/* A listener and its route may have equal rules, which share a counter. */
	if (x->is_blameless || x->added_for == ADDED_FOR_SPELLING || x->spread.is_received ||
		x->counted_by_rule == rule->id || !config_auto_ban_counts(rule, response->status))
		return MIDDLEWARE_CONTINUE;
	x->counted_by_rule = rule->id;
	offenses_add(x->conn->loop, rule, &x->client);
	return MIDDLEWARE_CONTINUE;
}

const struct middleware_hooks auto_ban_hooks = {
	.only_watches = true,
	.on_response = on_response,
};
