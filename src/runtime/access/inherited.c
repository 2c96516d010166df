#include "runtime/access/inherited.h"

#include "config/access/inheritance.h"
#include "config/routing/condition.h"
#include "runtime/access/routers.h"
#include "runtime/access/spellings.h"
#include "runtime/route.h"
#include "runtime/unlisted_proxy.h"

#include <strings.h>

static void put(struct added_rules *to, const struct config_route *heir,
	const struct config_route *from, const struct access_rule *rule,
	const struct match_input *in)
{
	added_rules_append(to, (struct added_rule){*rule, from, ADDED_FOR_ROUTE, heir, in->host});
}

/* Middleware that has not loaded may be any rule, so any login or allow list replaces it. */
void inherited_put(struct added_rules *to, const struct config_route *heir,
	const struct config_route *from, const struct match_input *in)
{
	for (const struct access_rule *rule = from->rules.rules;
		rule < from->rules.rules + from->rules.n; rule++) {
		bool is_kept = rule->group
				       ? rule->rule_class != ACCESS_LIMIT &&
						 !inheritance_has_rule(in->listener, heir, rule) &&
						 !inheritance_replaces(heir, from, rule)
				       : from->has_unknown_rules &&
						 !access_admits_few(access_of_route(heir));

		if (is_kept)
			put(to, heir, from, rule, in);
	}
}

/* --- the other names of a route --- */

bool inherited_next_name(
	const struct config_route *r, struct span host, size_t *at, struct span *ret)
{
	bool is_exact = *at > 0;

	for (size_t i = 0; r->n_other_names > 0 && i < r->n_names && !is_exact; i++)
		is_exact = span_eq(span_str(r->names[i]), host);
	while (is_exact && *at < r->n_other_names) {
		*ret = span_str(r->other_names[(*at)++]);
		if (!span_eq(*ret, host))
			return true;
	}
	return false;
}

/* Returns the route that gets a path under the name in->host, or NULL. The headers are left out, because the routing
 * of an unlisted proxy's visitor would ask for inherited rules again. */
static const struct config_route *route_of(const struct match_input *in, const char *path)
{
	struct match_input probe = *in;
	int found;

	probe.head = NULL;
	found = route_reading(in->listener, &probe, span_str(path[0] ? path : "/"));
	return found >= 0 ? &in->listener->routes[found] : NULL;
}

bool inherited_is_routed_apart(
	const struct config_route *r, const struct config_route *from, const struct match_input *in)
{
	const struct config_route *own =
		strlen(from->path) > strlen(r->path) ? route_of(in, from->path) : NULL;

	return own && !own->exact && !own->match && strcasecmp(own->path, from->path) == 0;
}

/* Adds the rules that the request would meet on the servers of `named` under that route's other names. If the heir
 * has taken the request from `named`, it gets those that `named` applies under this name. */
static __attribute__((noinline)) void find_under_names(struct added_rules *to,
	const struct config_route *heir, const struct config_route *named, struct match_input *in,
	struct span path)
{
	struct match_input there = *in;
	struct added_rules found;
	struct spelling_search s = {&found, named, &there, .path = path};

	there.is_other_name = true;
	for (size_t at = 0; inherited_next_name(named, in->host, &at, &there.host);) {
		const struct config_route *other;

		added_rules_clear(&found);
		other = spellings_route(&s, path, false, &(const struct config_route *){0});
		if (other && other != named)
			inherited_put(&found, named, other, &there);
		if (other)
			inherited_find(&found, other, &there, path);
		to->has_failed |= found.has_failed;
		for (const struct added_rule *a = found.all; a < found.all + found.n; a++) {
			const char *start = strlen(a->from->path) > strlen(named->path)
						    ? a->from->path
						    : named->path;

			if ((heir == named ? !inherited_is_routed_apart(named, a->from, in)
					   : route_of(in, start) == named) &&
				!inheritance_replaces(heir, a->from, &a->rule) &&
				(!a->rule.group ||
					!inheritance_has_rule(in->listener, heir, &a->rule)))
				put(to, heir, a->from, &a->rule, &there);
		}
	}
}

/* --- routes of the same kind --- */

/* Lists the heir, and the configured or discovered routes of in->host that match. */
static void list_matches(struct added_rules *to, struct inheritance *h, bool discovered,
	struct match_input *in, struct span path)
{
	const struct config_route *chosen = in->chosen;

	in->chosen =
		h->heir; /* a condition holds if it does for any reading of a repeated header */
	to->has_failed |= !route_list_matches(h, discovered, in, path);
	in->chosen = chosen;
}

static void find_in_file(struct added_rules *to, const struct config_route *heir,
	struct match_input *in, struct span path, unsigned classes)
{
	struct inheritance h;
	const struct access_rule *rule;

	h.listener = in->listener;
	h.heir = heir;
	list_matches(to, &h, false, in, path);
	for (struct inheritance_cursor at = {0}; (rule = inheritance_next(&h, &at));)
		if (rule->rule_class & classes)
			put(to, heir, rule->owner, rule, in);
	for (const struct inheritance_match *m = h.all; m < h.all + h.n && !in->is_other_name; m++)
		if (m->route->n_other_names > 0 && inheritance_takes(&h, m))
			find_under_names(to, heir, m->route, in, path);
}

/* A router for a whole host keeps the rules of its service's next router, which it outranks only by the length of
 * its rule. A closed router has no service. */
static void find_in_labels(struct added_rules *to, const struct config_route *heir,
	const struct config_route *router, struct match_input *in, struct span path)
{
	struct inheritance h = {.listener = in->listener, .heir = router};

	list_matches(to, &h, true, in, path);
	for (size_t i = 0; i < h.n && h.all[i].depth == 0; i++) {
		const struct config_route *next = h.all[i].route;

		if (next->priority >= router->priority || next->closed_by == CLOSED_BY_ENTRYPOINT ||
			!(next->closed ? text_eq(next->container, router->container)
				       : access_share_servers(router, next, in)))
			continue;
		inherited_put(to, heir, next, in);
		if (!next->may_inherit)
			return;
	}
}

/* --- the routers that a site replaces --- */

/* Tests whether the request would meet the condition if it came from another address. */
static bool meets_all_but_client(
	const struct config_condition *c, struct match_input *in, struct span path)
{
	size_t n = 0;

	if (c->kind != CONDITION_ALL && c->kind != CONDITION_ANY)
		return condition_tests(c, CONDITION_CLIENT) ||
		       match_condition(c, in, path) != MATCH_NO;
	for (size_t i = 0; i < c->n_children; i++)
		n += meets_all_but_client(&c->children[i], in, path);
	return c->kind == CONDITION_ALL ? n == c->n_children : n > 0;
}

/* A site that gets only the clients that ClientIP() leaves out is meant for them, if it has other servers or an
 * access rule. `found` is the router that the labels have for this client, or NULL. */
static bool bypasses_client_rule(const struct config_route *heir, const struct config_route *router,
	const struct config_route *found, const struct match_input *in)
{
	bool is_same_host = router->n_names > 0 && route_has_exact_host(heir, router->names[0]);
	bool outranks = heir->priority > 0 || (heir->priority == 0 && is_same_host &&
						      strlen(heir->path) >= strlen(router->path));

	if (!access_share_servers(heir, router, in))
		return outranks && !found;
	return !(found && access_share_servers(found, router, in)) &&
	       (outranks || !access_admits_few(access_of_route(heir)));
}

/* The ClientIP() of a router counts as an allow list, which has refused this client. */
static void find_client_rule(struct added_rules *to, const struct config_route *heir,
	const struct config_route *found, struct match_input *in, struct span path)
{
	static const struct access_rule refusal = {
		.kind = ANNOUNCED_RULE_ALLOW, .rule_class = ACCESS_ADDRESS_LIST};
	const struct config_listener *l = in->listener;

	for (int at = hostmatch_find(l->match, in->host); at >= 0; at = l->hosts[at].next)
		for (size_t i = l->hosts[at].n_routes - l->hosts[at].n_discovered;
			i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			if (r->match && condition_tests(r->match, CONDITION_CLIENT) &&
				route_has_path(r, path) &&
				meets_all_but_client(r->match, in, path) &&
				!route_matches(r, in, path) && access_keeps_router(heir, r, in) &&
				!inheritance_replaces(heir, r, &refusal) &&
				bypasses_client_rule(heir, r, found, in))
				return put(to, heir, r, &refusal, in);
		}
}

static void find_in_routers(struct added_rules *to, const struct config_route *heir,
	struct match_input *in, struct span path)
{
	const struct config_route *router = access_find_router(in, path, &to->has_failed);

	find_client_rule(to, heir, router, in, path);
	if (!router || !access_keeps_router(heir, router, in))
		return;
	inherited_put(to, heir, router, in);
	if (router->may_inherit)
		find_in_labels(to, heir, router, in, path);
}

void inherited_find(struct added_rules *to, const struct config_route *heir, struct match_input *in,
	struct span path)
{
	const struct config_listener *l = in->listener;

	if (heir->n_other_names > 0 && !in->is_other_name)
		find_under_names(to, heir, heir, in, path);
	if (heir->may_inherit && route_is_discovered(l, (int)(heir - l->routes)))
		return find_in_labels(to, heir, heir, in, path);
	if (heir->may_inherit)
		find_in_file(to, heir, in, path, ACCESS_ANY_RULE);
	/* The visitor of an unlisted proxy also meets the logins that leave out the LAN. */
	if (heir->may_inherit && in->is_in_network && !in->is_outsider &&
		unlisted_proxy_names_outsider(in, &(struct addr){0})) {
		in->is_outsider = true;
		find_in_file(to, heir, in, path, ACCESS_LOGIN);
		in->is_outsider = false;
	}
	if (heir->may_keep_routers && l->n_discovered > 0)
		find_in_routers(to, heir, in, path);
}

bool inherited_exist(const struct config_route *heir, struct match_input *in, struct span path)
{
	struct added_rules found;

	added_rules_clear(&found);
	inherited_find(&found, heir, in, path);
	return found.n > 0 || found.has_failed;
}
