/* The rule of inheritance: on one host, a route keeps the logins and address lists of the routes whose requests it
 * takes (doc/internals/access-rules.md#inheritance). The route that gets a request is the heir. This module decides
 * what an heir keeps, once the caller has found the other routes that match. Thread-safe, except for the marking. */
#ifndef CONFIG_ACCESS_INHERITANCE_H
#define CONFIG_ACCESS_INHERITANCE_H

#include "config/config.h"

enum { INHERITANCE_MATCHES_MAX = 32 };

/* The heir, and the routes with an access rule that match the same request, in any order. */
struct inheritance {
	const struct config_listener *listener;
	const struct config_route *heir;
	size_t n;
	struct inheritance_match {
		const struct config_route *route;
		size_t depth; /* of its host pattern; grows as that gets less specific */
	} all[INHERITANCE_MATCHES_MAX];
};

/* Steps through the rules that the heir keeps. rule->owner is the route that has the rule. *at starts zeroed. */
struct inheritance_cursor {
	size_t match, rule;
};
const struct access_rule *inheritance_next(
	const struct inheritance *h, struct inheritance_cursor *at);

/* Tests whether the heir takes the request from one of the matches, and so inherits from it. */
bool inheritance_takes(const struct inheritance *h, const struct inheritance_match *from);

/* Tests whether a route can pass anything on: a rule of its own, or those of its other names. */
static inline bool inheritance_has_source(const struct config_route *r)
{
	return r->n_other_names > 0 || access_has_own_rule(r);
}

/* Tests whether a route inherits nothing, because it is public, serves no content, needs a secret, or has a purpose
 * that a login would defeat. */
bool inheritance_exempts(const struct config_route *r);

/* Tests whether `heir` can keep rules of `from` at all. */
bool inheritance_applies(const struct config_listener *l, const struct config_route *heir,
	const struct config_route *from);

/* Tests whether `r` has a rule of the same kind in place of one of `from`. That counts only within the path of `from`. */
bool inheritance_replaces(const struct config_route *r, const struct config_route *from,
	const struct access_rule *rule);

/* Tests whether `r`, which is on the listener `l`, has the same login or list already. */
bool inheritance_has_rule(const struct config_listener *l, const struct config_route *r,
	const struct access_rule *rule);

/* Tests whether `r` leads to a login service that `from` asks on the listener `l`. */
bool inheritance_is_login_service(const struct config_listener *l, const struct config_route *from,
	const struct config_route *r, bool sees_containers);

/* Sets `may_inherit` and `other_names` in the configured routes. l->access must have its `servers`. */
void inheritance_mark(struct arena *arena, struct arena *scratch, const struct config_listener *l);

#endif
