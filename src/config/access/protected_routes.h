/* Keeps a discovered route from taking requests that another route protects, on any listener of this
 * node or of a member (doc/internals/discovery.md#protected-hosts). Build the set on one
 * thread; any thread may then search it. */
#ifndef CONFIG_ACCESS_PROTECTED_ROUTES_H
#define CONFIG_ACCESS_PROTECTED_ROUTES_H

#include "config/access/table.h"
#include "config/route.h"

struct protected_source {
	const char *node; /* NULL: this node's configuration file */
	const char *listener;
	const struct route_table *table;
	bool has_tls;
	/* The table was derived from host flags, which name the kinds of rules but not their settings. */
	bool has_kinds_only;
};

struct protected_routes;

/* The arena owns the set. */
struct protected_routes *protected_routes_new(struct arena *a);

/* Borrows the source's strings and table. */
void protected_routes_add(struct protected_routes *c, const struct protected_source *source);

/* Tests whether an entry can protect its host and path from discovered routes. */
bool protected_routes_counts(const struct announced_route *entry);

/* Tests quickly whether any request for the host may be protected. `c` may be NULL. */
bool protected_routes_cover(const struct protected_routes *c, struct span host);

/* A request that a discovered route would take. */
struct protected_request {
	struct route_query query;
	const char *node; /* has the discovered route; its sources are skipped; may be NULL */
	const struct config_route *route; /* the discovered one; NULL if another node has it */
	const char *listener;
	struct access_set rules;
	/* The claims of the file on the node with the discovered route. Where the file has a member's
	 * route too, the file decides. May be NULL. */
	const struct protected_routes *file;
	bool has_tls;
	bool is_lenient; /* any authentication or allow list is enough */
};

struct protecting_route {
	const struct protected_source *source;
	const struct announced_route *entry;
	int kind; /* of a rule that the discovered route lacks */
};

/* Returns whether the discovered route must not take the request, and then fills *ret. `c` may be
 * NULL. */
bool protected_routes_find(const struct protected_routes *c,
	const struct protected_request *request, struct protecting_route *ret);

#endif
