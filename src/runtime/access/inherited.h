/* Finds the rules that a route keeps of the routes and routers whose requests it takes
 * (config/access/inheritance.h). Thread-safe. */
#ifndef RUNTIME_ACCESS_INHERITED_H
#define RUNTIME_ACCESS_INHERITED_H

#include "runtime/access/added.h"

/* Appends the rules that `heir` keeps for a normalized path on in->host. */
void inherited_find(struct added_rules *to, const struct config_route *heir, struct match_input *in,
	struct span path);

/* Tests whether there are any. */
bool inherited_exist(const struct config_route *heir, struct match_input *in, struct span path);

/* Appends the rules that `heir` keeps of one route, which it is known to inherit from. */
void inherited_put(struct added_rules *to, const struct config_route *heir,
	const struct config_route *from, const struct match_input *in);

/* Steps through the other names of `r` whose rules apply to a request for `host`. The names below a wildcard may be
 * other tenants, so only exact names share their rules. *at starts as 0. */
bool inherited_next_name(
	const struct config_route *r, struct span host, size_t *at, struct span *ret);

/* Tests whether in->host has a route of its own for the path that `from` protects under another name of `r`. That
 * route then decides. */
bool inherited_is_routed_apart(const struct config_route *r, const struct config_route *from,
	const struct match_input *in);

#endif
