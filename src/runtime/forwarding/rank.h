/* Compares the routes of different nodes by how specific they are. Priorities do not count, because
 * each file has its own scale. Thread-safe. */
#ifndef RUNTIME_FORWARDING_RANK_H
#define RUNTIME_FORWARDING_RANK_H

#include "config/config.h"
#include "hostmatch/announced_route.h"

enum { RANK_MATCH = 1, RANK_EXACT = 2, RANK_PATH_SHIFT = 2, RANK_HOST_SHIFT = 16 };

/* Orders the patterns that match one host: none, the wildcards by their length, and the host itself. */
static inline int32_t forwarding_host_rank(const char *pattern)
{
	return pattern[0] == '*' || !pattern[0] ? (int32_t)strnlen(pattern, 255) : 256;
}

/* Orders routes by host pattern, then by path, and then by the presence of a condition. The value is
 * part of the hop header. */
static inline int32_t forwarding_rank(const struct announced_route *r)
{
	size_t host = (size_t)forwarding_host_rank(r->pattern);

	return (int32_t)(host << RANK_HOST_SHIFT | strnlen(r->path, ANNOUNCED_PATH_MAX)
							   << RANK_PATH_SHIFT) |
	       (r->flags & ANNOUNCED_EXACT ? RANK_EXACT : 0) | (r->condition ? RANK_MATCH : 0);
}

/* Returns the part of a rank that the host and the path decide. */
static inline int32_t forwarding_url_rank(int32_t rank)
{
	return rank | RANK_MATCH;
}

/* Returns the route's most specific pattern for a normalized host, or "". */
const char *forwarding_pattern(const struct config_route *r, struct span host);

/* Describes one of this node's routes for a normalized host as it is announced, without its access rules. */
struct announced_route forwarding_own_entry(
	const struct config_listener *l, const struct config_route *r, struct span host);

/* Tests whether another node's route takes a request from the route that this node has chosen. */
bool forwarding_yields(const struct config_listener *l, const struct config_route *own,
	struct span host, const struct announced_route *theirs);

#endif
