/* Route lookup for the workers and the diagnostic commands. The precedence is: exact name,
 * longest wildcard, route without names, default_backend. Thread-safe. */
#ifndef RUNTIME_ROUTE_H
#define RUNTIME_ROUTE_H

#include "base/span.h"
#include "config/config.h"
#include "runtime/match.h"

struct generation;
struct inheritance;
struct sni;

enum {
	ROUTE_NONE = -1,
	ROUTE_BAD_PATH = -2,	/* a server could read the path as that of another route */
	ROUTE_MATCH_LIMIT = -3, /* a regular expression exceeded the match limit */
	ROUTE_EDITED = -4,	/* host, path and backend remain, but under another condition */
};

/* Routes an SNI name, which may be empty. Returns an index into config.backends or ROUTE_NONE.
 * Always sets *ret_route, to ROUTE_NONE if no route matched. */
int route_backend(const struct config_listener *listener, struct span name, int *ret_route);

/* Does what route_backend() does, for a normalised name and an ALPN protocol, which may be empty.
 * Routes for that protocol come before all others. */
int route_normal(const struct config_listener *listener, struct span normal, struct span alpn,
	int *ret_route);

/* Returns the index of the route that lists the protocol and matches the name, or ROUTE_NONE. */
int route_by_alpn(const struct config_listener *listener, struct span normal, struct span alpn);

/* Returns the protocol to route by: the first offered one with a route, or else the first. */
struct span route_protocol(const struct config_listener *listener, const struct sni *hello);

/* Returns the index of a request's route on an HTTP listener, ROUTE_NONE, ROUTE_BAD_PATH or
 * ROUTE_MATCH_LIMIT. The highest priority wins, then the most specific host, then the order within
 * the host (config/schema/hosts.h). *ret_skip is the number of leading slashes to omit when the
 * path is forwarded. */
int route_find(const struct config_listener *listener, struct match_input *in, size_t *ret_skip);

/* Tests whether a route of a listener in any mode names the host. A route for any host does not count. */
bool route_names_host(const struct config_listener *l, struct span host);

/* Tests whether a route has exactly this normalised host, which a client therefore has not invented. */
static inline bool route_has_exact_host(const struct config_route *r, const char *host)
{
	for (size_t i = 0; i < r->n_names; i++)
		if (text_eq(r->names[i], host))
			return true;
	return false;
}

/* Routes one reading of a request's path (http/paths/readings.h). in->listener must be set. */
int route_reading(const struct config_listener *listener, struct match_input *in, struct span path);

/* Routes a normalised path as if the file had no routes. */
int route_by_labels(const struct config_listener *l, struct match_input *in, struct span path);

/* Fills to->all with to->heir and the other routes that match a normalised path: all discovered ones, or else the
 * configured ones that can pass a rule on. Returns false at a limit. */
bool route_list_matches(
	struct inheritance *to, bool discovered, struct match_input *in, struct span path);

/* Tests a normalised path against that of a route. */
bool route_has_path(const struct config_route *route, struct span path);

/* Tests the route's path and its condition, but not its hosts. */
bool route_matches(const struct config_route *route, struct match_input *in, struct span path);

/* Finds the route that replaces `old` after a reload, for a request that was already sent to
 * backend slot `backend`. Returns its index in `listener` (which may be NULL), ROUTE_EDITED or
 * ROUTE_NONE. */
int route_successor(const struct generation *g, const struct config_listener *listener,
	const struct config_route *old, uint16_t backend);

/* Tests whether a route comes from discovery and not from the file. */
static inline bool route_is_discovered(const struct config_listener *listener, int route)
{
	return (size_t)route >= listener->n_routes - listener->n_discovered;
}

/* Returns the suffix that is printed after a route's path: " alone" if exact, "*" for any ending,
 * or "". */
const char *route_ending(const struct config_route *route);

#endif
