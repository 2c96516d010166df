/* Explains what the access rules of other routes mean for a request. Thread-safe. */
#ifndef EXPLAIN_ADDED_RULES_H
#define EXPLAIN_ADDED_RULES_H

#include "config/config.h"
#include "runtime/match.h"

#include <stdio.h>

/* Prints indented lines for a request that route_find() has given to `r`. Returns false if they refuse it. */
bool explain_added_rules(const struct config *c, const struct config_route *r,
	const struct match_input *in, FILE *out);

#endif
