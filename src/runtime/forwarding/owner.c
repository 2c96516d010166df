#include "runtime/forwarding/owner.h"

#include "config/routing/condition.h"
#include "runtime/forwarding/nodes.h"
#include "runtime/forwarding/rank.h"
#include "runtime/route.h"
#include "runtime/unlisted_proxy.h"

/* Tests for a route to an application. A discovered route counts even without a backend, because it
 * then stands for a container that is stopped or has a bad label. */
static bool is_application(const struct announced_route *r)
{
	return r->flags & (ANNOUNCED_BACKEND | ANNOUNCED_DISCOVERED);
}

int forwarding_compare(const struct announced_route *a, const struct announced_route *b)
{
	int order = forwarding_rank(a) - forwarding_rank(b);

	if (order == 0)
		order = is_application(a) - is_application(b);
	return order ? order : (a->condition > b->condition) - (a->condition < b->condition);
}

/* A member gives the visitor of an unlisted proxy the route with the login, as this node has done. Without a route
 * here, it is unknown whether a condition lifts a login. */
static enum route_test evaluate_for_outsider(const struct own_request *own,
	struct member_rules_probe probe, const struct config_condition *c, enum route_test as_peer)
{
	struct match_input in = *own->in;
	enum route_test result;

	in.listener = own->listener;
	if (!unlisted_proxy_names_outsider(&in, &(struct addr){0}))
		return as_peer;
	in.is_outsider = true;
	probe.in = &in;
	result = member_rules_evaluate(&probe, c);
	own->in->regex_spent = in.regex_spent;
	return own->route || result == as_peer ? result : ROUTE_TEST_UNKNOWN;
}

static enum route_test evaluate(const struct forwarding_search *s, const struct config_condition *c)
{
	const struct own_request *own = &s->request->own;
	struct member_rules_probe probe = {own->listener, own->in, s->path, false};
	enum route_test result = c ? member_rules_evaluate(&probe, c) : ROUTE_TEST_UNKNOWN;

	if (!c || (own->route && !own->in->has_lost_exemption))
		return result;
	return evaluate_for_outsider(own, probe, c, result);
}

static const struct config_condition *condition_of(
	const struct forwarding_search *s, const struct announced_route *r)
{
	return forwarding_condition(s->table, s->request->own.listener, r);
}

static enum route_test test_route(void *arg, const struct announced_route *r)
{
	const struct forwarding_search *const *s = arg;

	return evaluate(*s, condition_of(*s, r));
}

void forwarding_look_up(const struct forwarding_search *s, const struct route_table *t,
	struct route_candidates *ret)
{
	route_table_find(t,
		&(struct route_query){s->request->own.in->host, s->path, test_route, .arg = &s},
		ret);
}

/* --- this node's conditions --- */

static bool names_host(const struct forwarding_search *s, const struct config_condition *c)
{
	for (size_t i = 0; i < c->n_children; i++)
		if (names_host(s, &c->children[i]))
			return true;
	return c->kind == CONDITION_HOST && evaluate(s, c) != ROUTE_TEST_FAILS;
}

/* Tests whether the condition of this node's route `r` keeps the request from a route of `l`. */
static bool excludes(const struct forwarding_search *s, const struct config_route *r,
	const struct forwarding_listener *l, const struct announced_route *theirs)
{
	const struct own_request *own = &s->request->own;
	struct announced_route entry;
	int32_t rank;

	if (!r->match || config_route_lacks_container(r) || r == own->route ||
		!route_has_path(r, s->path) || (!config_route_serves_content(r) && !r->closed))
		return false;
	entry = forwarding_own_entry(own->listener, r, own->in->host);
	rank = forwarding_url_rank(forwarding_rank(&entry));
	/* The condition only chooses between applications, as for a canary. */
	if (own->route && is_application(&s->own) &&
		rank <= forwarding_url_rank(forwarding_rank(&s->own)))
		return false;
	/* A route for any host says nothing about a host that only the other node knows. */
	if (!entry.pattern[0] && theirs->pattern[0] && !names_host(s, r->match))
		return false;
	/* The other node has the condition too, and makes an exception for a more specific route. */
	if (forwarding_rank(theirs) > rank && route_table_same(l->routes, &entry))
		return false;
	return evaluate(s, r->match) != ROUTE_TEST_HOLDS;
}

static bool is_excluded(const struct forwarding_search *s, const struct forwarding_listener *to,
	const struct announced_route *theirs)
{
	const struct config_listener *l = s->request->own.listener;

	for (int at = hostmatch_find(l->match, s->request->own.in->host); at != HOSTMATCH_NONE;
		at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes; i++)
			if (excludes(s, &l->routes[l->hosts[at].routes[i]], to, theirs))
				return true;
	return false;
}

/* Tests whether the other node may choose a route that admits a request which a condition on this
 * node excludes. A route that this node has too does not count. */
static bool may_admit_excluded(const struct forwarding_search *s,
	const struct forwarding_listener *l, const struct route_candidates *found)
{
	for (size_t i = 0; i < found->n; i++)
		if ((!s->request->own.route ||
			    !route_table_same(
				    s->request->arrival.listener->routes, found->all[i])) &&
			is_excluded(s, l, found->all[i]))
			return true;
	return false;
}

/* --- the other nodes' routes --- */

/* Finds this node's route among those that another node may choose. If a condition is unknown, that node
 * could fall back to a less specific route, which only the terms in the hop header prevent. */
static const struct announced_route *find_own(
	const struct forwarding_search *s, const struct route_candidates *found)
{
	for (size_t i = 0; s->request->own.route && is_application(&s->own) && i < found->n; i++)
		if (forwarding_compare(found->all[i], &s->own) == 0)
			return found->all[i];
	return NULL;
}

/* Tests whether a VIP peer that is down has this node's route with a further condition on the
 * client. Such a route gives up its requests. Otherwise the clients that meet the condition would
 * get 503 after the failover. */
static bool has_failed_over(const struct forwarding_search *s, const struct forwarding_listener *l,
	const struct announced_route *theirs)
{
	const struct config_condition *c = l->node->is_live ? NULL : condition_of(s, theirs);

	return c && forwarding_rank(theirs) == forwarding_url_rank(forwarding_rank(&s->own)) &&
	       !condition_tests_url(c) &&
	       !forwarding_is_behind_balancer(s->table, &s->request->arrival);
}

static bool takes_precedence(const struct forwarding_search *s, const struct forwarding_listener *l,
	const struct route_candidates *found)
{
	const struct own_request *own = &s->request->own;
	const struct announced_route *theirs = found->all[0];

	/* A node's error responses and its responses for any host apply only on that node. */
	if (!is_application(theirs) && !(theirs->flags & ANNOUNCED_USABLE && theirs->pattern[0]))
		return false;
	/* Only that node can evaluate the condition. It is asked once, if this node has no route. */
	if (!found->is_routed)
		return !own->route && !forwarding_has_tried(s->request, l->node->id);
	return !own->route ||
	       (forwarding_yields(own->listener, own->route, own->in->host, theirs) &&
		       !has_failed_over(s, l, theirs));
}

/* Finds a route for a more specific host or path whose condition only its node can evaluate. That node is
 * asked first, and declines the request if the condition fails. */
static const struct announced_route *find_uncertain(const struct forwarding_search *s,
	const struct forwarding_listener *l, const struct route_candidates *found)
{
	const struct own_request *own = &s->request->own;
	const struct announced_route *least = NULL;

	if (!own->route || forwarding_has_tried(s->request, l->node->id))
		return NULL;
	for (size_t i = 0; i < found->n; i++) {
		const struct announced_route *r = found->all[i];

		if (!is_application(r) ||
			forwarding_rank(r) <= forwarding_url_rank(forwarding_rank(&s->own)) ||
			!forwarding_yields(own->listener, own->route, own->in->host, r) ||
			route_table_same(s->request->arrival.listener->routes, r))
			continue;
		if (i == 0 && found->is_routed) /* the node gets the request in any case */
			return NULL;
		if (!least || forwarding_rank(r) < forwarding_rank(least))
			least = r;
	}
	return least;
}

/* If a listed node has no other routes for the request than this one has, it will choose as this one did.
 * A condition that cannot be evaluated here then need not keep the request from the site's only servers. */
static void narrow_to_own(const struct forwarding_search *s, const struct forwarding_listener *l,
	struct route_candidates *found)
{
	const struct config_route *own = s->request->own.route;
	const struct announced_route *same =
		config_route_has_nodes(own) ? route_table_same(l->routes, &s->own) : NULL;

	if (!same || !found->is_complete)
		return;
	for (size_t i = 0; i < found->n; i++)
		if (!route_table_same(s->request->arrival.listener->routes, found->all[i]))
			return;
	found->all[0] = same;
	found->n = 1;
}

bool forwarding_find_offer(const struct forwarding_search *s, const struct forwarding_listener *l,
	struct forwarding_offer *ret)
{
	const struct forwarding_request *r = s->request;
	const struct announced_route *same = NULL;

	if (l->node->is_self || l->has_tls != r->arrival.listener->has_tls || !l->routes)
		return false;
	forwarding_look_up(s, l->routes, &ret->found);
	narrow_to_own(s, l, &ret->found);
	ret->route = find_uncertain(s, l, &ret->found);
	if (!ret->route)
		ret->route = same = find_own(s, &ret->found);
	if (!ret->route && ret->found.n > 0 && takes_precedence(s, l, &ret->found))
		ret->route = ret->found.all[0];
	if (!ret->route)
		return false;
	ret->reach = same ? forwarding_reach_route(
				    s->table, &r->arrival, l, r->own.in->host, r->own.route)
			  : forwarding_reach(s->table, &r->arrival, l, r->own.in->host, false);
	ret->why_void = NULL;
	if (ret->reach == FORWARDING_UNREACHABLE)
		ret->why_void = "no common VIP or balancer leads the client there, nor do "
				"cluster.public_addresses on both nodes";
	else if (ret->route->flags & ANNOUNCED_YIELDS)
		ret->why_void =
			"its container lacks the access rules that another node has for the host";
	else if (may_admit_excluded(s, l, &ret->found))
		ret->why_void = "the match condition of a route on this node excludes the request";
	return true;
}

void forwarding_find_owner(struct forwarding_search *s)
{
	const struct own_request *own = &s->request->own;
	struct forwarding_offer offer;

	if (own->route)
		s->own = forwarding_own_entry(own->listener, own->route, own->in->host);
	s->owner = own->route ? &s->own : NULL;
	s->with_nodes = NULL;
	for (size_t i = 0; i < s->table->n_listeners; i++) {
		const struct forwarding_listener *l = &s->table->listeners[i];
		int order;

		if (!forwarding_find_offer(s, l, &offer) || offer.why_void)
			continue;
		order = s->owner ? forwarding_compare(offer.route, s->owner) : 1;
		if (order > 0) {
			s->owner = offer.route;
			s->with_nodes = NULL;
		}
		/* A dead node's list does not count, or removing the key could not bring its site back.
		 * A label's list counts only for its own container. */
		if (order >= 0 && l->node->is_live && forwarding_has_nodes(offer.route) &&
			!(offer.route->flags & ANNOUNCED_DISCOVERED))
			s->with_nodes = offer.route;
	}
}

bool forwarding_is_left_out(const struct forwarding_search *s, const struct forwarding_node *node)
{
	const struct config_route *own = s->request->own.route;

	if (s->owner == &s->own && config_route_has_nodes(own))
		return config_route_leaves_out(own, node->name);
	return forwarding_leaves_out(s->with_nodes, node->name);
}
