/* Finds the rules of other routes that a request must pass too: those of a path that it spells in another way, and
 * those of a container's router that its site replaces (config/access/access.h). Thread-safe. */
#ifndef RUNTIME_ACCESS_ADDED_H
#define RUNTIME_ACCESS_ADDED_H

#include "config/config.h"
#include "runtime/match.h"

enum { ADDED_RULES_MAX = 32 };

enum added_reason {
	ADDED_NEVER, /* a rule of the request's own route */
	ADDED_FOR_SPELLING,
	ADDED_FOR_ROUTER,
	ADDED_FOR_REWRITE, /* only limits (rewritten.h) */
};

/* Set `n` and `has_failed` to zero. */
struct added_rules {
	size_t n;
	bool has_failed; /* the request exceeds a limit of the search, and must be refused */
	struct added_rule {
		struct access_rule rule; /* a refusal stands for the response of a block */
		const struct config_route *from;
		enum added_reason reason;
	} all[ADDED_RULES_MAX];
};

/* Lists the rules for a request that route_find() has given to `own`. Only a route with `may_get_rules` has any. */
void added_rules_find(
	struct added_rules *to, const struct config_route *own, const struct match_input *in);

/* Adds the rules of `from` that `own` lacks. For a spelling, these are the access rules with other settings. A
 * router's login or allow list and the limits for a rewrite give way to any of their kind. */
void added_rules_put(struct added_rules *to, const struct config_route *own,
	const struct config_route *from, enum added_reason reason, const struct match_input *in);

bool added_rules_include(const struct added_rules *list, const struct access_rule *rule);

#endif
