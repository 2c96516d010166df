/* Keeps a discovered route from taking requests that another route protects, on any listener of this
 * node or of a member (doc/internals/discovery.md#protected-hosts). Build the set on one
 * thread; any thread may then search it. */
#ifndef CONFIG_PROTECTION_CLAIMS_H
#define CONFIG_PROTECTION_CLAIMS_H

#include "config/protection/table.h"

struct claim_source {
	const char *node; /* NULL: this node's configuration file */
	const char *listener;
	const struct route_table *table;
	bool has_tls;
	/* The table was derived from host flags, which name the kinds of rules but not their settings. */
	bool has_kinds_only;
};

struct claims;

/* The arena owns the set. */
struct claims *claims_new(struct arena *a);

/* Borrows the source's strings and table. */
void claims_add(struct claims *c, const struct claim_source *source);

/* Tests whether an entry can protect its host and path from discovered routes. */
bool claims_entry_counts(const struct announced_route *entry);

/* Tests quickly whether any request for the host may be protected. `c` may be NULL. */
bool claims_cover(const struct claims *c, struct span host);

/* A request that a discovered route would take. */
struct claim_request {
	struct route_query query;
	const char *node; /* has the discovered route; its sources are skipped; may be NULL */
	const struct config_route *route; /* the discovered one; NULL if another node has it */
	const char *listener;
	struct protection protection;
	/* The claims of the file on the node with the discovered route. Where the file has a member's
	 * route too, the file decides. May be NULL. */
	const struct claims *file;
	bool has_tls;
	bool is_lenient; /* any authentication or allow list is enough */
};

struct claim {
	const struct claim_source *source;
	const struct announced_route *entry;
	int kind; /* of a guard that the discovered route lacks */
};

/* Returns whether the discovered route must not take the request, and then fills *ret. `c` may be
 * NULL. */
bool claims_find(const struct claims *c, const struct claim_request *request, struct claim *ret);

#endif
