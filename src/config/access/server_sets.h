/* Finds the backends that lead to the same servers, whatever their names. */
#ifndef CONFIG_ACCESS_SERVER_SETS_H
#define CONFIG_ACCESS_SERVER_SETS_H

#include "config/config.h"

/* The servers of one backend. */
struct server_set {
	/* Below config.n_backends. Backends that share an address, directly or through other backends,
	 * are in one group. */
	unsigned group;
	const size_t *addresses; /* a number for each, ascending */
	size_t n;
	bool is_local; /* each address means another server on each node */
};

/* Returns one set per backend. The configuration's arena owns them. */
const struct server_set *server_sets_new(const struct config *c, struct arena *scratch);

bool server_sets_overlap(const struct server_set *a, const struct server_set *b);

/* Tests whether two addresses lead to one server. All usual names of this machine are equal. */
bool server_address_eq(const struct addr *a, const struct addr *b);

#endif
