/* Reports the responses that an auto_ban rule counts. The control thread decides on the ban. */
#include "data/middleware/auto_ban.h"

#include "data/http/chain.h"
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

static void add_rule(struct auto_ban_rules *rules, const struct config_auto_ban *rule)
{
	for (size_t i = 0; i < rules->n; i++)
		if (rules->all[i]->id == rule->id)
			return;
	rules->all[rules->n++] = rule;
}

void auto_ban_find_rules(const struct middleware_call *call, const struct middleware_hooks *hooks,
	unsigned status, struct auto_ban_rules *ret)
{
	const struct http_exchange *x = call->x;
	const int routes[] = {x->route, middleware_route(x)};

	ret->n = 0;
	if (x->spread.is_received) /* the sender counts the response */
		return;
	for (size_t r = 0; r < sizeof(routes) / sizeof(routes[0]); r++) {
		const struct http_chain *chain =
			http_chain_of(http_exchange_generation(x), x->listener, routes[r]);

		for (size_t i = 0; i < chain->n_steps; i++) {
			const struct http_chain_step *step = &chain->steps[i];

			if (step->hooks == hooks && step->group == call->group)
				break;
			if (step->hooks == &auto_ban_hooks &&
				config_auto_ban_counts(&step->group->auto_ban, status))
				add_rule(ret, &step->group->auto_ban);
		}
	}
}
