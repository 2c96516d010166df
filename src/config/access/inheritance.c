#include "config/access/inheritance.h"

#include "config/access/prepare.h"
#include "config/access/server_sets.h"
#include "config/middleware/settings.h"
#include "config/routing/condition.h"
#include "config/schema/hosts.h"
#include "http/authority.h"
#include "http/path.h"

#include <strings.h>

#define ACME_PATH "/.well-known/acme-challenge"
#define OUTPOST_PATH "/outpost.goauthentik.io"

/* A host with more pairs of routes is not examined, and its requests are. */
enum { PAIRS_MAX = 65536 };

/* If more of a route's names have access rules of their own, they are tenants, and share none. */
enum { OTHER_NAMES_MAX = 8 };

/* --- the routes that inherit nothing --- */

static bool is_under(const char *path, const char *prefix)
{
	return http_path_is_under(span_str(path), span_str(prefix));
}

/* Neither a certificate authority nor a browser's preflight request can log in. */
static bool cannot_log_in(const struct config_condition *c)
{
	return c->kind == CONDITION_METHOD
		       ? strcasecmp(c->value, "OPTIONS") == 0
		       : c->kind == CONDITION_PATH && !c->regex && is_under(c->value, ACME_PATH);
}

/* Tests whether each request that meets the condition passes a test for which `is_wanted` holds. */
static bool needs(
	const struct config_condition *c, bool (*is_wanted)(const struct config_condition *))
{
	size_t n = 0;

	if (c->kind != CONDITION_ALL && c->kind != CONDITION_ANY)
		return is_wanted(c);
	for (size_t i = 0; i < c->n_children; i++)
		n += needs(&c->children[i], is_wanted);
	return n > 0 && (c->kind == CONDITION_ALL || n == c->n_children);
}

bool inheritance_exempts(const struct config_route *r)
{
	const struct config_route *site = config_route_site(r);

	return r->is_public || !access_has_content(r) || r->private_path ||
	       (r->match && needs(r->match, condition_is_secret)) ||
	       is_under(site->path, ACME_PATH) ||
	       (site->match && needs(site->match, cannot_log_in));
}

/* Tests whether the service's URL is a public one that leads through the route. */
static bool has_url(const struct config_route *r, const struct config_forward_auth *auth)
{
	struct http_path_rule rule = {span_str(r->path), r->exact, r->all_endings, r->any_case};
	struct http_authority a;

	for (size_t i = 0; i < r->n_names && http_authority_parse(span_str(auth->authority), &a);
		i++)
		if (span_eq(a.host, span_str(r->names[i])))
			return http_path_matches(
				span_of(auth->target, strcspn(auth->target, "?")), rule);
	return false;
}

bool inheritance_is_login_service(const struct config_listener *l, const struct config_route *from,
	const struct config_route *r, bool sees_containers)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	/* An application that is its own login service has other pages too. */
	if (server_sets_are_shared(l->access->servers, from, r))
		return false;
	for (size_t i = config_middleware_chain(l, from, chain); i-- > 0;) {
		const struct config_forward_auth *auth = &chain[i]->forward_auth;

		if (auth->url && (is_under(r->path, OUTPOST_PATH) || has_url(r, auth) ||
					 server_sets_lead_to(l->access->servers, r, auth->backend,
						 sees_containers)))
			return true;
	}
	return false;
}

bool inheritance_applies(const struct config_listener *l, const struct config_route *heir,
	const struct config_route *from)
{
	const struct config_route *site = config_route_site(heir);

	return !inheritance_exempts(heir) &&
	       (!site->is_public || site == config_route_site(from)) &&
	       !inheritance_is_login_service(l, from, heir, true);
}

/* --- the rules that an heir keeps --- */

/* A condition can single out a part of the path, such as its writes, so it must be the same. In labels, only one on
 * the path does, because a router's condition also has its hosts and networks. */
static bool is_within(const struct config_route *r, const struct config_route *from)
{
	if (config_route_site(r) == from || r->container)
		return true;
	return text_starts(r->path, from->path) &&
	       (!from->match || text_eq(r->match_text, from->match_text) ||
		       (from->container && !condition_tests(from->match, CONDITION_PATH)));
}

bool inheritance_replaces(const struct config_route *r, const struct config_route *from,
	const struct access_rule *rule)
{
	for (const struct access_rule *own = r->rules.rules; own < r->rules.rules + r->rules.n;
		own++)
		if (own->group && own->owner != from && own->rule_class == rule->rule_class &&
			(own->rule_class == ACCESS_LOGIN || own->kind == rule->kind) &&
			access_rule_restricts(own) == ACCESS_YES && is_within(own->owner, from))
			return true;
	return false;
}

bool inheritance_has_rule(const struct config_listener *l, const struct config_route *r,
	const struct access_rule *rule)
{
	struct access_comparison c = {.have = access_of_request(l, r), .policy = ACCESS_SAME_LISTS};

	return access_keeps(&c, rule) == ACCESS_YES;
}

static bool outranks(const struct inheritance_match *a, const struct inheritance_match *b)
{
	if (a->route->priority != b->route->priority)
		return a->route->priority > b->route->priority;
	return a->depth != b->depth ? a->depth < b->depth
				    : config_route_compare(a->route, b->route) < 0;
}

bool inheritance_takes(const struct inheritance *h, const struct inheritance_match *from)
{
	for (const struct inheritance_match *m = h->all; m < h->all + h->n; m++)
		if (m->route == h->heir && m->depth >= from->depth && from->route != h->heir &&
			outranks(m, from))
			return inheritance_applies(h->listener, h->heir, from->route);
	return false;
}

/* A route in between replaces a rule as the heir does, if the heir keeps that route's rule instead. */
static bool keeps(const struct inheritance *h, const struct inheritance_match *from,
	const struct access_rule *rule)
{
	if (!access_is_own_rule(from->route, rule) ||
		inheritance_has_rule(h->listener, h->heir, rule))
		return false;
	for (const struct inheritance_match *m = h->all; m < h->all + h->n; m++)
		if (outranks(m, from) && inheritance_replaces(m->route, from->route, rule) &&
			!inheritance_has_rule(h->listener, m->route, rule) &&
			(m->route == h->heir || inheritance_takes(h, m)))
			return false;
	return inheritance_takes(h, from);
}

const struct access_rule *inheritance_next(
	const struct inheritance *h, struct inheritance_cursor *at)
{
	for (; at->match < h->n; at->match++, at->rule = 0) {
		const struct access_list *list = &h->all[at->match].route->rules;

		while (at->rule < list->n)
			if (keeps(h, &h->all[at->match], &list->rules[at->rule++]))
				return &list->rules[at->rule - 1];
	}
	return NULL;
}

/* --- marking the routes whose requests need a search --- */

static struct config_route *route_at(const struct config_listener *l, int host, size_t i)
{
	return (struct config_route *)(uintptr_t)&l->routes[l->hosts[host].routes[i]];
}

static bool could_inherit(const struct config_listener *l, const struct config_route *r,
	const struct config_route *from)
{
	struct inheritance h = {l, r, 2, {{r, 0}, {from, 0}}};

	return strncasecmp(r->path, from->path, strnlen(r->path, strlen(from->path))) == 0 &&
	       (inheritance_next(&h, &(struct inheritance_cursor){0}) ||
		       (from->n_other_names > 0 && inheritance_takes(&h, &h.all[1])));
}

/* Marks the heirs of the host's routes, which can also have a less specific host. */
static void mark_heirs(
	const struct config_listener *l, int host, const struct config_route *const *from, size_t n)
{
	for (int at = host; n > 0 && at >= 0; at = l->hosts[at].next) {
		size_t n_routes = l->hosts[at].n_routes - l->hosts[at].n_discovered;

		for (size_t i = 0; i < n_routes; i++) {
			struct config_route *r = route_at(l, at, i);

			if (at != host && r->priority <= from[n - 1]->priority)
				break;
			r->may_inherit |= n * n_routes > PAIRS_MAX && !inheritance_exempts(r);
			for (size_t k = 0; k < n && n * n_routes <= PAIRS_MAX && !r->may_inherit;
				k++)
				r->may_inherit = could_inherit(l, r, from[k]);
		}
	}
}

/* Lists one name for each set of protected routes among the route's exact names, unless all have the same set.
 * `sets` has a digest of that set for each host. */
static void list_other_names(struct arena *arena, struct config_index *seen,
	const struct config_listener *l, struct config_route *r, const uint64_t *sets)
{
	const char **names = arena_array(seen->arena, r->n_names, sizeof(*names));
	size_t n = 0, n_before = seen->used;

	for (size_t i = 0; i < r->n_names; i++) {
		const uint64_t *set = &sets[hostmatch_find(l->match, span_str(r->names[i]))];

		if (r->names[i][0] != '*' &&
			config_index_add(seen, (uintptr_t)r, span_of(set, sizeof(*set)), i) == i &&
			*set)
			names[n++] = r->names[i];
	}
	if (seen->used - n_before < 2 || n > OTHER_NAMES_MAX)
		return;
	r->other_names = memcpy(arena_array(arena, n, sizeof(*names)), names, n * sizeof(*names));
	r->n_other_names = n;
	r->may_inherit = true;
}

void inheritance_mark(struct arena *arena, struct arena *scratch, const struct config_listener *l)
{
	const struct config_route **from =
		arena_array(scratch, l->n_routes, sizeof(struct config_route *));
	uint64_t *sets = arena_array(scratch, l->n_hosts, sizeof(*sets));
	struct config_index seen = {.arena = scratch};

	for (int host = 0; host < (int)l->n_hosts; host++)
		for (size_t i = 0; i < l->hosts[host].n_routes; i++)
			if (access_has_own_rule(route_at(l, host, i)) ||
				access_may_be_restricted(route_at(l, host, i)))
				sets[host] = sets[host] * UINT64_C(0x9e3779b97f4a7c15) +
					     l->hosts[host].routes[i] + 1;
	for (size_t i = 0; i < l->n_routes - l->n_discovered; i++) {
		struct config_route *r = (struct config_route *)(uintptr_t)&l->routes[i];

		if (r->n_names > 1 && !inheritance_exempts(r) && !config_route_site(r)->is_public)
			list_other_names(arena, &seen, l, r, sets);
	}
	for (int host = 0; host < (int)l->n_hosts; host++) {
		size_t n = 0;

		for (size_t i = 0; i < l->hosts[host].n_routes - l->hosts[host].n_discovered; i++)
			if (inheritance_has_source(route_at(l, host, i)))
				from[n++] = route_at(l, host, i);
		mark_heirs(l, host, from, n);
	}
}
