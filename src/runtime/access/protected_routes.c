#include "runtime/access/protected_routes.h"

#include "config/access/prepare.h"
#include "config/middleware/settings.h"
#include "runtime/access/members.h"
#include "runtime/snapshot.h"

/* The pattern that the label `redirectscheme` is translated to. */
#define ANY_ORIGIN "^https?://([^/]*?)(:[0-9]+)?/"

static const struct protected_routes *members_of(const struct snapshot *v)
{
	return v && v->directory ? v->directory->claims : NULL;
}

bool access_protects_host(const struct config_listener *l, const struct match_input *in)
{
	return protected_routes_cover(l->access->claims, in->host) ||
	       protected_routes_cover(members_of(in->snapshot), in->host);
}

bool access_only_redirects(const struct config_listener *l, const struct config_route *route)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n =
		l->tls || l->n_trusted_proxies > 0 ? 0 : config_middleware_chain(l, route, groups);

	for (size_t i = 0; i < n; i++) {
		const struct config_substitution *sub = &groups[i]->redirect.substitution;

		if (sub->pattern && strcmp(regex_pattern(sub->pattern), ANY_ORIGIN) == 0 &&
			text_eq(sub->replacement, "https://$1/"))
			return true;
	}
	return false;
}

/* Returns the host's current policy, or with a NULL snapshot the one that was loaded first. */
static const struct mtls_policy *policy_of(
	const struct config_listener *l, const struct snapshot *v, struct span host)
{
	const struct certs *certs = l->tls ? l->tls->certs : NULL;

	for (size_t slot = 0; certs && v && v->tls && slot < v->tls->n_certs; slot++)
		if (generation_listener(v->generation, (uint32_t)slot) == l && v->tls->certs[slot])
			certs = v->tls->certs[slot];
	return certs ? mtls_policy_for(certs_policies(certs), host) : NULL;
}

struct subject {
	const struct config_listener *listener;
	const struct config_route *route;
	struct route_query query;
};

static bool find_in(const struct protected_routes *claims, const struct subject *s,
	const struct snapshot *v, struct protecting_route *ret)
{
	const struct config_listener *l = s->listener;
	struct protected_request request = {.query = s->query,
		.route = s->route,
		.listener = l->name,
		.has_tls = l->tls != NULL,
		.file = l->access->claims};

	if (!protected_routes_cover(claims, s->query.host))
		return false;
	request.node = v ? v->config->node : NULL;
	request.rules = access_of_host(l, s->route, policy_of(l, v, s->query.host));
	request.rules.users = access_current_users(v);
	return protected_routes_find(claims, &request, ret);
}

/* The file's claims have the users and CAs of the time of loading, and those of members the current. */
static bool find(const struct subject *s, const struct snapshot *v,
	const struct protected_routes *members, struct protecting_route *ret)
{
	return (find_in(s->listener->access->claims, s, NULL, ret) ||
		       find_in(members, s, v, ret)) &&
	       !access_only_redirects(s->listener, s->route);
}

bool access_protects_request(const struct config_listener *l, const struct config_route *route,
	struct match_input *in, struct span path)
{
	struct member_rules_probe probe = {l, in, path, true};
	struct subject s = {l, route, {in->host, path, .test = member_rules_test, .arg = &probe}};
	struct protecting_route claim;

	return find(&s, in->snapshot, members_of(in->snapshot), &claim);
}

/* Assumes that the route's own condition holds, and that others which this node can evaluate fail. */
static enum route_test assume(void *arg, const struct announced_route *entry)
{
	const struct subject *s = arg;

	if (s->route->match && s->route->match_digest == entry->condition)
		return ROUTE_TEST_HOLDS;
	return config_route_with_condition(s->listener, entry) ? ROUTE_TEST_FAILS
							       : ROUTE_TEST_UNKNOWN;
}

bool access_protects_route(const struct config_listener *l, const struct config_route *route,
	const struct snapshot *v, const struct protected_routes *members,
	struct protecting_route *ret)
{
	struct subject s = {l, route,
		{span_str(route->n_names > 0 ? route->names[0] : ""),
			span_str(route->path[0] ? route->path : "/"), .test = assume, .arg = &s}};

	return find(&s, v, members, ret);
}
