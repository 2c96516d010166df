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
	const struct config_backend *backend;
	bool is_discovered; /* they are containers, and change without an edit */
	bool is_local;	    /* each address means another server on each node */
};

/* Returns one set per backend. The configuration's arena owns them. */
const struct server_set *server_sets_new(const struct config *c, struct arena *scratch);

bool server_sets_overlap(const struct server_set *a, const struct server_set *b);

/* Returns a route's backend number i, or CONFIG_NO_BACKEND after the last. That of a restarting container counts. */
static inline int server_sets_backend(const struct config_route *r, size_t i)
{
	if (i < config_route_n_backends(r))
		return config_route_backend(r, i);
	return i == 0 ? (int)r->awaited_backend - 1 : CONFIG_NO_BACKEND;
}

/* Tests whether two routes have a configured address in common. `all` is the result of server_sets_new(). */
bool server_sets_are_shared(
	const struct server_set *all, const struct config_route *a, const struct config_route *b);

/* Tests whether a route leads to a server of a backend. The addresses of containers count only with `sees_containers`,
 * because they must not decide whether a file loads. */
bool server_sets_lead_to(const struct server_set *all, const struct config_route *r, int backend,
	bool sees_containers);

/* Tests whether two addresses lead to one server. All usual names of this machine are equal. */
bool server_address_eq(const struct addr *a, const struct addr *b);

#endif
