/* Explains what the access rules of other routes mean for a request. Thread-safe. */
#ifndef EXPLAIN_ADDED_RULES_H
#define EXPLAIN_ADDED_RULES_H

#include "config/config.h"
#include "runtime/access/added.h"

#include <stdio.h>

/* Lists the rules of other routes that a request for `r` meets, also after its rewrite. */
void explain_find_added_rules(
	struct added_rules *to, const struct config_route *r, const struct match_input *in);

/* Prints indented lines for a request that route_find() has given to `r`. Returns false if they refuse it. */
bool explain_added_rules(const struct config *c, const struct config_route *r,
	const struct match_input *in, FILE *out);

#endif
