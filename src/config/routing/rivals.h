/* Compares HTTP routes before their listeners have routing tables: which of them gets a request, and
 * whether one admits a client that the other refuses. The results err on the side of a conflict. */
#ifndef CONFIG_ROUTING_RIVALS_H
#define CONFIG_ROUTING_RIVALS_H

#include "config/config.h"
#include "config/routing/host_index.h"

/* What a route can have that another lacks. */
enum rival_rule {
	RIVAL_NONE,
	RIVAL_LOGIN,
	RIVAL_ALLOW,
	RIVAL_DENY,
	RIVAL_CHALLENGE,
	RIVAL_REFUSAL,
	RIVAL_HTTPS, /* a redirect to HTTPS, where any of the others may apply */
	RIVAL_CLIENT_CERT,
	RIVAL_CONDITION,
};

/* Returns a rule of `other` that stops a client whom `route` admits. `route` may be NULL for a route
 * without rules. A listener's own rules apply to both, and do not count. */
enum rival_rule rival_rule_lacking(
	const struct config_route *route, const struct config_route *other);

/* Does the same for the rules of the listener `other`, and a route on the listener `l`. */
enum rival_rule rival_listener_rule_lacking(const struct config_listener *l,
	const struct config_route *route, const struct config_listener *other);

/* Tests whether a route requires a login or an allowed address. */
bool rival_admits_few(const struct config_route *r);

/* Tests whether `other` has a `match` that neither `route` nor its site has. */
bool rival_lacks_condition(const struct config_route *route, const struct config_route *other);

/* Tests whether a path matches both routes, in any letter case. If `other_path` is not NULL, `other` counts
 * as having that path. */
bool rival_shares_path(
	const struct config_route *route, const struct config_route *other, const char *other_path);

/* Tests whether two routes have a host pattern, their path and their `match` in common. A final slash
 * makes no difference, and within a site neither does letter case. */
bool rival_is_duplicate(const struct config_route *a, const struct config_route *b);

/* Tests whether `route` can get a request that would otherwise go to `other`. Both are among `all`,
 * which `hosts` indexes.
 * If `other_path` is not NULL, `other` counts as having that path, and as losing to `route`. */
bool rival_takes_requests(const struct config_route *all, struct host_index *hosts,
	const struct config_route *route, const struct config_route *other, const char *other_path);

#endif
