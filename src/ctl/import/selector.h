/* The host, path and condition of an imported HTTP route, and a search for a request that several of them match.
 * Hosts, paths and methods are compared by their meaning. Any other test counts as independent of all but its own
 * copies, so the search can find a request that does not exist, but misses none. One thread. */
#ifndef CTL_IMPORT_SELECTOR_H
#define CTL_IMPORT_SELECTOR_H

#include "ctl/import/conf.h"

struct selector;

/* Reads the keys of a route. The result lives in the route's arena. */
const struct selector *selector_new(const struct conf *route);

/* Tests whether the route asks for a path or, if `is_negated`, excludes one with `not`. */
bool selector_tests_path(const struct selector *s, bool is_negated);

/* Tests whether a route only gets ACME's challenges or preflight requests, for which nothing is inherited. */
bool selector_is_exempt(const struct selector *s);

struct selector_search {
	const char *host; /* the pattern that the request's host must match; "": any */
	const struct selector *const *routes; /* in their order of precedence */
	size_t taker;			      /* the first of them that matches the request */
	const struct selector *other;	      /* matches it too */
	const char *other_host;		      /* if set, `other` sees this name instead */
};

/* Tests whether there may be such a request. A long search gives up and returns true. Adds its work to *steps. */
bool selector_find(const struct selector_search *search, size_t *steps);

#endif
