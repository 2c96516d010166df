/* Compares the protection of a request on this node with that on another listener. Thread-safe. */
#ifndef RUNTIME_ACCESS_MEMBERS_H
#define RUNTIME_ACCESS_MEMBERS_H

#include "config/access/table.h"
#include "config/config.h"
#include "runtime/match.h"

/* A request as this node has routed it. */
struct own_request {
	const struct snapshot *snapshot;
	const struct config_listener *listener;
	const struct config_route *route; /* NULL: none */
	struct match_input *in;
};

/* Tests whether a member's listener has all rules that this node has for the request, with equal
 * settings. If conditions leave several routes possible, each must have those rules. Fails if one of
 * the two nodes requires a client certificate. */
bool member_rules_are_kept(const struct route_candidates *theirs, const struct own_request *own);

/* Tests whether one of those routes has a rule that this node lacks for the request. */
bool member_rules_are_exceeded(
	const struct route_candidates *theirs, const struct own_request *own);

/* Tests whether the member may rewrite the request's path, and lacks a rule that this node has on
 * another path of the host. `ours` is the announced table of own->listener, and `found` has the request's
 * routes in `theirs`. */
bool member_rules_rewrite_may_evade(const struct route_table *ours,
	const struct route_table *theirs, const struct route_candidates *found,
	const struct own_request *own);

/* Tests whether the request gets a rule of another route here (added.h), but may not get it on the member. */
bool member_rules_lack_added(const struct route_table *ours, const struct route_table *theirs,
	const struct route_candidates *found, const struct own_request *own);

/* The argument of member_rules_test(). */
struct member_rules_probe {
	const struct config_listener *listener;
	struct match_input *in;
	struct span path;    /* normalized */
	bool trusts_private; /* assume that a private condition equals this node's own */
};

/* Evaluates a condition. An ambiguous request has an unknown result. */
enum route_test member_rules_evaluate(
	const struct member_rules_probe *p, const struct config_condition *condition);

/* A route_query.test that evaluates a condition if this configuration has an equal one. */
enum route_test member_rules_test(void *probe, const struct announced_route *entry);

/* A route_query.test that holds for the routes with this uint64_t condition. */
enum route_test member_rules_has_condition(void *condition, const struct announced_route *entry);

/* Finds user files in a snapshot. */
struct access_users access_current_users(const struct snapshot *v);

#endif
