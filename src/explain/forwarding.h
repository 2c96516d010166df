/* Explains whether a request would go to another member of the cluster. Thread-safe. */
#ifndef EXPLAIN_FORWARDING_H
#define EXPLAIN_FORWARDING_H

#include "runtime/match.h"

#include <stdio.h>

struct forwarding_outlook {
	const char *node; /* gets the request now; NULL: none */
	bool is_foreign;  /* the request's route is only on other nodes */
	bool is_refused;  /* a node that has the route is ruled out by the two configurations */
};

/* Considers a typical client: one that came through a balancer, or else to a VIP or a public address. `route` is the result
 * of route_find(). Prints indented lines to `out`. Both `v` and `out` may be NULL. */
struct forwarding_outlook explain_forwarding(const struct snapshot *v,
	const struct config_listener *l, int route, const struct match_input *in, FILE *out);

#endif
