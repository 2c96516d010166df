/* A searchable copy of one listener's routes and rules, in the form in which a node announces them.
 * A search costs one hash lookup per label of the host and per length of a listed path. Build a
 * table on one thread; any thread may then search it. */
#ifndef CONFIG_ACCESS_TABLE_H
#define CONFIG_ACCESS_TABLE_H

#include "base/arena.h"
#include "config/access/access.h"

struct route_table;

/* Copies the ANNOUNCED_PART_ROUTES of a listener into the arena. Returns NULL if the part is missing
 * or malformed. */
const struct route_table *route_table_new(struct arena *a, struct span encoded);

/* Build a table entry by entry. An entry with an invalid pattern is skipped. */
struct route_table *route_table_empty(struct arena *a);
void route_table_add(struct route_table *t, const struct announced_route *route);

/* Returns the next entry in the order of addition, the first for NULL, and NULL after the last. */
const struct announced_route *route_table_next(
	const struct route_table *t, const struct announced_route *previous);

/* Returns the route with the same pattern, path, `exact` and condition, or NULL. `t` may be NULL. */
const struct announced_route *route_table_same(
	const struct route_table *t, const struct announced_route *route);

enum route_test { ROUTE_TEST_UNKNOWN, ROUTE_TEST_FAILS, ROUTE_TEST_HOLDS };

struct route_query {
	struct span host; /* normalized; a pattern stands for the names that only it matches */
	struct span path; /* normalized */
	/* Optional. Evaluates the condition of a route whose host and path match. */
	enum route_test (*test)(void *arg, const struct announced_route *route);
	void *arg;
	bool skips_discovered;
};

enum { ROUTE_CANDIDATES_MAX = 32 };

/* The routes that a request can take. There are several if conditions are unknown. */
struct route_candidates {
	const struct announced_route *all[ROUTE_CANDIDATES_MAX + 2];
	size_t n;
	bool is_routed;	  /* one of them matches for certain */
	bool is_complete; /* false: more than ROUTE_CANDIDATES_MAX conditions are unknown */
	struct span host_rules;
	const struct announced_route *host_entry; /* the source of host_rules; may be NULL */
};

/* Follows the precedence of route_find(). */
void route_table_find(
	const struct route_table *t, const struct route_query *q, struct route_candidates *ret);

/* Lists the configured routes with a rule that `heir`, which the query has found, may inherit from: those that may match
 * too, and whose host is at least as specific. */
void route_table_find_below(const struct route_table *t, const struct route_query *q,
	const struct announced_route *heir, struct route_candidates *ret);

static inline struct access_set route_candidate_rules(const struct route_candidates *c, size_t i)
{
	return access_decode(c->host_rules, c->all[i]->rules);
}

#endif
