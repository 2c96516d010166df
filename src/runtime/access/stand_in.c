#include "runtime/access/stand_in.h"

#include "config/access/prepare.h"
#include "config/access/server_sets.h"
#include "runtime/access/members.h"
#include "runtime/access/routers.h"
#include "runtime/route.h"

/* A refusal comes first in a route's list. */
struct span stand_in_without_refusal(struct span rules)
{
	if (rules.n == 0 || rules.p[0] != ANNOUNCED_RULE_REFUSAL)
		return rules;
	return span_of(rules.p + ANNOUNCED_RULE_BYTES, rules.n - ANNOUNCED_RULE_BYTES);
}

bool stand_in_lacks_rule(struct access_set have, struct access_set want, bool is_successor)
{
	int kind = access_first_lacking((struct access_set){0}, want, ACCESS_SAME_ADMISSION);

	/* The absent container's own 503 is no rule, and all other kinds come before it. */
	if (is_successor)
		return kind != ACCESS_NOTHING && kind != ANNOUNCED_RULE_REFUSAL &&
		       !access_admits_few(have);
	return access_lacks(have, want, ACCESS_SAME_RULES);
}

static bool select_alike(const struct config_route *a, const struct config_route *b)
{
	return text_eq(a->n_names > 0 ? a->names[0] : "", b->n_names > 0 ? b->names[0] : "") &&
	       text_eq(a->path, b->path) && a->exact == b->exact &&
	       text_eq(a->match_text, b->match_text);
}

bool stand_in_is_successor(const struct config_listener *l, const struct config_route *stand_in,
	const struct config_route *away)
{
	return route_is_discovered(l, (int)(stand_in - l->routes)) && select_alike(stand_in, away);
}

bool stand_in_is_barred(const struct config_listener *l, const struct config_route *stand_in,
	const struct config_route *away, const struct snapshot *v)
{
	struct access_set have = access_of_route(stand_in), want = access_of_route(away);

	have.users = want.users = access_current_users(v);
	return !config_route_is_redirect(stand_in) &&
	       stand_in_lacks_rule(have, want, stand_in_is_successor(l, stand_in, away));
}

/* A label must not close a restricted site that has other servers. A site that is open to strangers may
 * reach the container by a published port. */
bool stand_in_exposes(const struct config_listener *l, const struct config_route *own,
	const struct config_route *claimed, const struct snapshot *v)
{
	return config_route_has_backends(own) && stand_in_is_barred(l, own, claimed, v) &&
	       (claimed->closed || !access_keeps_router(own, claimed,
					   &(struct match_input){.listener = l, .snapshot = v})) &&
	       (server_sets_are_shared(l->access->servers, own, claimed) ||
		       !access_admits_few(access_of_route(own)));
}
