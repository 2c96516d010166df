/* Decides which route of the reachable nodes owns a request. The state of nodes and servers does not
 * count here, so a failure never turns a request over to another application. Thread-safe. */
#ifndef RUNTIME_FORWARDING_OWNER_H
#define RUNTIME_FORWARDING_OWNER_H

#include "runtime/forwarding/choice.h"

/* Set the first four members, and call forwarding_find_owner(). */
struct forwarding_search {
	const struct forwarding *table;
	const struct forwarding_request *request;
	struct span path; /* normalized */
	/* This node's route if its containers are away, or NULL. request->own.route is then the next best. */
	const struct config_route *away;

	struct announced_route own;	     /* describes request->own.route, if that is set */
	const struct announced_route *owner; /* &own, another node's route, or NULL */
	const struct announced_route
		*with_nodes; /* the owner on a live node that has `nodes`, or NULL */
};

/* The route that another node's listener would choose for the request. */
struct forwarding_offer {
	const struct announced_route *route;
	struct route_candidates found; /* has further routes if a condition is unknown */
	enum forwarding_reach reach;
	const char *why_void; /* why the route does not count for this request; NULL: it counts */
};

void forwarding_find_owner(struct forwarding_search *s);

/* Finds the request's routes in a member's table. */
void forwarding_look_up(const struct forwarding_search *s, const struct route_table *t,
	struct route_candidates *ret);

/* Tests whether the owner's `nodes` lacks a node. This node's own list counts before that of another. */
bool forwarding_is_left_out(const struct forwarding_search *s, const struct forwarding_node *node);

/* Returns false unless the listener would choose this node's route, or one that takes precedence. */
bool forwarding_find_offer(const struct forwarding_search *s, const struct forwarding_listener *l,
	struct forwarding_offer *ret);

/* Orders two routes that match one request. Returns 0 if they are the same route, and a positive number
 * if `a` takes precedence. */
int forwarding_compare(const struct announced_route *a, const struct announced_route *b);

#endif
