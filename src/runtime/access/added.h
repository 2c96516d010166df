/* Finds the rules of other routes that a request must pass too: those that its route inherits, and those of a path
 * that it spells in another way or is rewritten to (config/access/access.h). Thread-safe. */
#ifndef RUNTIME_ACCESS_ADDED_H
#define RUNTIME_ACCESS_ADDED_H

#include "config/config.h"
#include "runtime/match.h"

enum { ADDED_RULES_MAX = 32 };

enum added_reason {
	ADDED_NEVER, /* a rule of the request's own route */
	ADDED_FOR_ROUTE,
	ADDED_FOR_SPELLING,
	ADDED_FOR_REWRITE,
};

struct added_rules {
	size_t n;
	bool has_failed; /* the request exceeds a limit of the search, and must be refused */
	struct added_rule {
		/* Without a group, it refuses the request: as a block, or as the ClientIP() of a router. */
		struct access_rule rule;
		const struct config_route *from;
		enum added_reason reason;
		const struct config_route *heir; /* the route that inherits it, or NULL */
		struct span host;		 /* the name under which `from` matched */
	} all[ADDED_RULES_MAX];
};

/* Initializes a list, without writing all of it. */
static inline void added_rules_clear(struct added_rules *list)
{
	list->n = 0;
	list->has_failed = false;
}

/* Lists the rules for a request that route_find() has given to `own`. Only a route with `may_get_rules` has any. */
void added_rules_find(
	struct added_rules *to, const struct config_route *own, const struct match_input *in);

/* Appends those for one normalized path. */
void added_rules_search(struct added_rules *to, const struct config_route *own,
	struct match_input *in, struct span path);

/* Adds a rule, unless the list has it already. */
void added_rules_append(struct added_rules *to, struct added_rule next);

/* Adds a rule unless `own` has it: an access rule with the same settings, or any limit of its kind. */
void added_rules_put(struct added_rules *to, const struct config_route *own, struct added_rule next,
	const struct match_input *in);

/* Lists the rules that a normalized path meets on the route `r`: its own and the inherited ones. If `is_block`, the
 * refusal takes their place. */
void added_rules_list(struct added_rules *to, const struct config_route *r, bool is_block,
	struct match_input *in, struct span path);

bool added_rules_include(const struct added_rules *list, const struct access_rule *rule);

#endif
