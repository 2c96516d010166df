/* Finds the routes of a list by their host patterns, before their listener has a routing table. The pattern
 * "" stands for a route without `host`. */
#ifndef CONFIG_ROUTING_HOST_INDEX_H
#define CONFIG_ROUTING_HOST_INDEX_H

#include "base/arena.h"
#include "config/route.h"

struct host_index;

/* Positions in the list of routes, ascending. */
struct host_index_hits {
	const size_t *all;
	size_t n;
};

/* The index borrows the routes' names. */
struct host_index *host_index_new(struct arena *a, const struct config_route *routes, size_t n);

/* Returns the routes that match every name of the pattern. The result is valid until the next call. */
struct host_index_hits host_index_covering(struct host_index *index, const char *pattern);

/* Returns the routes that have a name in common with `route`, which may be from another list. The result is
 * valid until the next call. */
struct host_index_hits host_index_overlapping(
	struct host_index *index, const struct config_route *route);

#endif
