/* Decides whether a rewritten path reaches what another route's rule protects. The workers add that rule
 * to such requests (runtime/access/rewritten.h). */
#ifndef CONFIG_ACCESS_REWRITES_H
#define CONFIG_ACCESS_REWRITES_H

#include "config/access/server_sets.h"
#include "config/middleware/settings.h"
#include "config/reader/index.h"

/* The paths that a route can send to its servers. They exclude a prefix that the listener adds to
 * all paths, because that cannot turn one route's path into another's. */
struct reach {
	const char *start; /* of every such path */
	bool is_whole;	   /* the client cannot add to it */
	bool is_rewritten;
	bool is_moved; /* the rewrite only replaces the route's `path` with `start` */
	const char
		*moved_to; /* where the route's rules apply on the servers; NULL: at its `path` */
	const struct config_middleware *last; /* the last group that rewrites the path, or NULL */
	const char *literal; /* the result to which the client has contributed nothing */
	bool is_fixed;	     /* the rewrite is meant to have no other result */
	/* The reach of requests that the last `regex` does not match; NULL without a `regex`. */
	const struct reach *unmatched;
};

/* A route that refuses or limits requests for some servers. */
struct protected_target {
	const struct config_route *route;
	/* The route itself or, for a refusal, the one that would otherwise get its path. May be NULL. */
	const struct config_route *carrier;
	struct access_set rules;	   /* that its requests meet */
	bool is_moved;			   /* the carrier is */
	char path[2 * ANNOUNCED_PATH_MAX]; /* as the servers see it */
};

struct route_list {
	const struct route_list *next;
	const struct config_route *route;
	unsigned length;
};

struct rewrites {
	const struct config_listener *listener;
	const struct reach *reaches;	  /* by route */
	const struct server_set *servers; /* by backend */
	size_t n_backends;
	const char *added;	   /* the prefix that the listener adds */
	struct config_index paths; /* (host, path) -> the first backend route */
	/* (host and group, struct protected_target.path) -> struct route_list * of moved carriers */
	struct config_index moved;
	size_t longest_moved;
};

/* Returns NULL if the listener lacks rewrites or protected routes. */
const struct rewrites *rewrites_new(const struct config *c, struct arena *scratch,
	const struct config_listener *l, const struct server_set *servers);

/* Returns the path that a route's servers get for a plain path, in `arena`. Sets *ret_missed as
 * rewritten_find_rules() needs it. */
const char *rewrites_apply(struct arena *arena, const struct config_listener *l,
	const struct config_route *route, const char *path, unsigned *ret_missed);

/* Describes what a route protects for requests to a host. Returns false if it protects nothing. */
bool rewrites_describe(const struct rewrites *w, int host, const struct config_route *route,
	struct protected_target *ret);

/* Returns the classes of g->rules that apply to a request which `open` has rewritten to `path`, if both have the
 * same servers. */
unsigned rewrites_judge(const struct rewrites *w, const struct config_route *open,
	const struct reach *reach, const struct protected_target *g, struct span path);

/* Combines a host and a server group into a scope of an index. */
static inline size_t rewrites_scope(const struct rewrites *w, int host, size_t group)
{
	return (size_t)host * w->n_backends + group;
}

/* Returns a list in an index, or NULL. */
const struct route_list *route_list_find(
	const struct config_index *index, size_t scope, struct span key);

#endif
