#include "runtime/access/members.h"

#include "config/access/listing.h"
#include "config/access/prepare.h"
#include "runtime/access/added.h"
#include "runtime/access/routers.h"
#include "runtime/forwarding/rank.h"
#include "runtime/route.h"
#include "runtime/snapshot.h"

#include <stdio.h>

static const struct users *find_users(const void *snapshot, const char *path)
{
	return snapshot ? snapshot_users(snapshot, path) : NULL;
}

struct access_users access_current_users(const struct snapshot *v)
{
	return (struct access_users){find_users, v};
}

enum route_test member_rules_evaluate(
	const struct member_rules_probe *p, const struct config_condition *condition)
{
	struct match_input in = *p->in;
	enum match_result result;

	in.is_ambiguous = false;
	in.listener = p->listener;
	result = match_condition(condition, &in, p->path);
	p->in->regex_spent = in.regex_spent;
	if (in.is_ambiguous || result == MATCH_LIMIT || result == MATCH_MAYBE)
		return ROUTE_TEST_UNKNOWN;
	return result == MATCH_YES ? ROUTE_TEST_HOLDS : ROUTE_TEST_FAILS;
}

enum route_test member_rules_test(void *probe, const struct announced_route *entry)
{
	const struct member_rules_probe *p = probe;
	const struct config_route *own = config_route_with_condition(p->listener, entry);

	if (!own || (entry->flags & ANNOUNCED_PRIVATE_CONDITION && !p->trusts_private))
		return ROUTE_TEST_UNKNOWN;
	if (entry->flags & ANNOUNCED_PRIVATE_PATH && !route_has_path(own, p->path))
		return ROUTE_TEST_FAILS;
	return own->match ? member_rules_evaluate(p, own->match) : ROUTE_TEST_HOLDS;
}

/* Uses the policy as configured. Its mode cannot change with the files. */
static struct access_set rules_of(const struct own_request *own)
{
	struct access_set rules = access_of_host(
		own->listener, own->route, access_client_policy(own->listener, own->in->host));

	rules.users = access_current_users(own->snapshot);
	return rules;
}

bool member_rules_are_kept(const struct route_candidates *theirs, const struct own_request *own)
{
	struct access_set want = rules_of(own);

	for (size_t i = 0; i < theirs->n; i++) {
		struct access_set have = route_candidate_rules(theirs, i);

		if (access_lacks(have, want, ACCESS_SAME_SETTINGS) ||
			access_has(have, ANNOUNCED_RULE_CLIENT_CERT) ||
			access_has(want, ANNOUNCED_RULE_CLIENT_CERT))
			return false;
	}
	return theirs->is_complete;
}

bool member_rules_are_exceeded(const struct route_candidates *theirs, const struct own_request *own)
{
	struct access_set have = rules_of(own);

	for (size_t i = 0; i < theirs->n; i++)
		if (access_lacks(have, route_candidate_rules(theirs, i), ACCESS_SAME_SETTINGS))
			return true;
	return false;
}

/* --- rewrites on the member --- */

enum route_test member_rules_has_condition(void *condition, const struct announced_route *entry)
{
	return entry->condition == *(const uint64_t *)condition ? ROUTE_TEST_HOLDS
								: ROUTE_TEST_FAILS;
}

/* Looks up a typical request of one of this node's routes in both tables. A member that protects it too
 * applies the rules to the rewritten requests itself. `rewriting` is the protection of its rewriting route. */
static bool lacks_rules_of(struct announced_route route, struct span host,
	const struct route_table *ours, const struct route_table *theirs,
	struct access_set rewriting)
{
	char path[ANNOUNCED_PATH_MAX + 3];
	struct route_query query = {
		.host = host, .test = member_rules_has_condition, .arg = &route.condition};
	struct route_candidates found;
	struct access_set want;

	/* The suffix avoids exact routes and longer prefixes. */
	snprintf(path, sizeof(path), "%s%s", route.path,
		route.flags & ANNOUNCED_EXACT ? "" : "/\x7f");
	query.path = span_str(path[0] ? path : "/");
	route_table_find(ours, &query, &found);
	want = access_of_entry(found.n > 0 ? found.all[0] : &route);
	if (!access_lacks(rewriting, want, ACCESS_SAME_LIMIT_KINDS))
		return false;
	route_table_find(theirs, &query, &found);
	return found.n == 0 ||
	       access_lacks(route_candidate_rules(&found, 0), want, ACCESS_SAME_LIMIT_KINDS);
}

/* An error response for all remaining paths is a default, and no rule. */
static bool may_protect(const struct config_route *r)
{
	if (config_route_lacks_container(r))
		return false;
	return config_route_refuses(r) ? r->path[0] || r->match : r->middleware != NULL;
}

static const struct announced_route *their_route(const struct route_table *theirs,
	const struct config_listener *l, const struct config_route *r, struct span host)
{
	struct announced_route entry = forwarding_own_entry(l, r, host);

	return route_table_same(theirs, &entry);
}

static bool inherits(const struct announced_route *theirs)
{
	return theirs && theirs->flags & ANNOUNCED_INHERITS;
}

static bool lacks_rules_of_host(const struct own_request *own, const struct route_table *ours,
	const struct route_table *theirs, struct access_set rewriting)
{
	const struct config_listener *l = own->listener;

	for (int at = hostmatch_find(l->match, own->in->host); at != HOSTMATCH_NONE;
		at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes; i++) {
			size_t route = l->hosts[at].routes[i];

			if (l->routes[route].may_inherit &&
				!inherits(their_route(theirs, l, &l->routes[route], own->in->host)))
				return true;
			if (may_protect(&l->routes[route]) &&
				(!ours || lacks_rules_of(route_listing_entry(l, route),
						  own->in->host, ours, theirs, rewriting)))
				return true;
		}
	return false;
}

bool member_rules_rewrite_may_evade(const struct route_table *ours,
	const struct route_table *theirs, const struct route_candidates *found,
	const struct own_request *own)
{
	for (size_t i = 0; i < found->n; i++)
		if (found->all[i]->flags & ANNOUNCED_REWRITES &&
			lacks_rules_of_host(own, ours, theirs, route_candidate_rules(found, i)))
			return true;
	return false;
}

/* --- the rules of other routes --- */

/* A member applies the labels of its own containers. Without ANNOUNCED_INHERITS, it keeps a router's rules only
 * in a site that has no rule and replaces the whole router. */
static bool keeps_router(const struct route_candidates *found, const struct added_rule *a)
{
	const struct config_route *site = config_route_site(a->heir);
	bool is_client_rule = !a->rule.group && a->rule.kind == ANNOUNCED_RULE_ALLOW;

	return inherits(found->host_entry) ||
	       (access_covers_router(site, a->from) && !access_admits_few(access_of_route(site)) &&
		       !is_client_rule && !a->heir->n_other_names);
}

/* Tests whether the member's route for the request has the rule, or inherits it in the same way. */
static bool has_inherited(const struct route_table *theirs, const struct route_candidates *found,
	const struct own_request *own, const struct added_rule *a)
{
	const struct announced_route *from = their_route(theirs, own->listener, a->from, a->host);
	const struct announced_route *heir =
		their_route(theirs, own->listener, a->heir, own->in->host);
	struct access_set want = {
		.of_route = {1, &a->rule, NULL}, .users = access_current_users(own->snapshot)};

	if (a->from->container && !a->heir->container)
		return keeps_router(found, a);
	for (size_t i = 0; i < found->n; i++)
		if (access_lacks(route_candidate_rules(found, i), want, ACCESS_SAME_RULES) &&
			!(from && inherits(heir) &&
				(a->heir != own->route || inherits(found->all[i])) &&
				!access_lacks(access_of_entry(from), want, ACCESS_SAME_RULES)))
			return false;
	return true;
}

bool member_rules_lack_added(const struct route_table *ours, const struct route_table *theirs,
	const struct route_candidates *found, const struct own_request *own)
{
	const struct config_listener *l = own->listener;
	struct match_input in = *own->in;
	struct added_rules added;

	if (!own->route || !own->route->may_get_rules)
		return false;
	in.listener = l;
	added_rules_find(&added, own->route, &in);
	for (const struct added_rule *a = added.all; a < added.all + added.n; a++) {
		if (a->heir && !has_inherited(theirs, found, own, a))
			return true;
		for (size_t k = 0; a->reason == ADDED_FOR_SPELLING && k < found->n; k++)
			if (!ours ||
				lacks_rules_of(
					route_listing_entry(l, (size_t)(a->from - l->routes)),
					a->host, ours, theirs, route_candidate_rules(found, k)))
				return true;
	}
	return added.has_failed;
}
