#include "runtime/access/stand_in.h"

#include "config/access/prepare.h"
#include "config/access/server_sets.h"
#include "runtime/access/members.h"
#include "runtime/route.h"

static bool admits_few(struct span guards)
{
	return protection_admits_few((struct protection){.of_route = guards});
}

/* guards_of_route() puts a refusal first. */
struct span stand_in_without_refusal(struct span guards)
{
	if (guards.n == 0 || guards.p[0] != ANNOUNCED_RULE_REFUSAL)
		return guards;
	return span_of(guards.p + ANNOUNCED_RULE_BYTES, guards.n - ANNOUNCED_RULE_BYTES);
}

bool stand_in_lacks_rule(struct span have, struct span want, bool is_successor)
{
	struct protection wanted = {.of_route = want};

	if (is_successor)
		return admits_few(stand_in_without_refusal(want)) && !admits_few(have);
	return protection_lacks((struct protection){.of_route = have}, wanted, GUARDS_ACCESS) !=
	       GUARDS_NONE;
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
	uint8_t have[GUARDS_BYTES_MAX], want[GUARDS_BYTES_MAX];
	struct access_users users = access_current_users(v);

	return !config_route_is_redirect(stand_in) &&
	       stand_in_lacks_rule(guards_of_route(stand_in, &users, have),
		       guards_of_route(away, &users, want),
		       stand_in_is_successor(l, stand_in, away));
}

static bool shares_servers(
	const struct config_listener *l, const struct config_route *own, int backend)
{
	const struct server_set *sets = l->access->servers;

	for (size_t i = 0; backend != CONFIG_NO_BACKEND && i < config_route_n_backends(own); i++)
		if (server_sets_overlap(&sets[config_route_backend(own, i)], &sets[backend]))
			return true;
	return false;
}

/* A label must not close a restricted site that has other servers. A site that is open to strangers may
 * reach the container by a published port. */
bool stand_in_exposes(const struct config_listener *l, const struct config_route *own,
	const struct config_route *claimed, const struct snapshot *v)
{
	uint8_t buf[GUARDS_BYTES_MAX];

	return config_route_has_backends(own) && stand_in_is_barred(l, own, claimed, v) &&
	       (shares_servers(l, own, claimed->backend) ||
		       !admits_few(guards_of_route(own, NULL, buf)));
}
