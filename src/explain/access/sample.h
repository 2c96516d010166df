/* Makes up a request that has the paths and meets the conditions of given routes. The result is only a
 * proposal, so the caller tests it and makes further attempts. A stranger knows no secrets, so the request
 * never contains one. */
#ifndef EXPLAIN_ACCESS_SAMPLE_H
#define EXPLAIN_ACCESS_SAMPLE_H

#include "base/prng.h"
#include "config/config.h"
#include "runtime/match.h"

enum { SAMPLE_TEXT_SIZE = 1280, SAMPLE_TESTS_MAX = 8, SAMPLE_ATTEMPTS = 48 };
enum { SAMPLE_ENDINGS = 3 }; /* consecutive attempts try them in turn; the first is empty */

/* Addresses from the ranges for documentation, and another for lists that copy those. */
extern const struct addr sample_stranger, sample_ipv6_stranger, sample_other_stranger;

struct sample_plan {
	const char *host; /* a name or a wildcard; NULL: any name */
	struct addr client;
	const struct config_route *routes[2]; /* the second may be NULL */
	bool keeps_path;		      /* only the first route decides the path */
	/* The conditions of other routes, which took the requests of earlier attempts. */
	const struct config_condition *avoided[SAMPLE_TESTS_MAX];
	size_t n_avoided;
};

struct audit_sample {
	bool sees_containers; /* false while the search decides whether a file loads */
	char host[HOSTNAME_SIZE], path[SAMPLE_TEXT_SIZE];
	struct addr client;
	struct prng prng;
	/* The tests that still have to shape the path, and those of headers, cookies and parameters. */
	const struct config_condition *regexes[SAMPLE_TESTS_MAX], *fields[SAMPLE_TESTS_MAX];
	size_t n_regexes, n_fields;
	/* The request as the lookup reads it. */
	char target[3 * SAMPLE_TEXT_SIZE], query[SAMPLE_TEXT_SIZE], bytes[4 * SAMPLE_TEXT_SIZE];
	struct http_request request;
	struct http_head head;
};

/* Returns a name that only this pattern and less specific ones are likely to match. */
const char *sample_host(const char *pattern, char buf[HOSTNAME_SIZE]);

/* Returns false if the plan has no attempt with this number. Equal arguments give equal requests. */
bool sample_make(struct audit_sample *v, const struct sample_plan *plan, unsigned attempt);

/* `path` is not percent-encoded. */
void sample_set_path(struct audit_sample *v, const char *path);
void sample_add_header(struct audit_sample *v, const char *name, const char *value);

/* Returns a copy that routes requests to containers only if the visit sees them. */
struct config_listener sample_listener(
	const struct audit_sample *v, const struct config_listener *l);

struct match_input sample_input(const struct audit_sample *v, const struct config_listener *l);

/* Returns the route that the request takes, or NULL. If it is not in the plan, later attempts avoid it. */
const struct config_route *sample_route(
	const struct audit_sample *v, const struct config_listener *l, struct sample_plan *plan);

/* Returns the route that the request would take by the labels of containers alone, or NULL. */
const struct config_route *sample_router(
	const struct audit_sample *v, const struct config_listener *l);

/* Tests the route's path and condition, but not its hosts. */
bool sample_matches(const struct audit_sample *v, const struct config_listener *l,
	const struct config_route *r);

/* Returns words such as `GET https://example.org/ with "Upgrade: x" from 192.0.2.1`. */
const char *sample_describe(
	const struct audit_sample *v, const struct config_listener *l, struct arena *arena);

#endif
