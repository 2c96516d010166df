/* Explains how a host name would be routed, using only the configuration. Thread-safe. */
#ifndef EXPLAIN_H
#define EXPLAIN_H

#include "config/config.h"

#include <stdio.h>

struct snapshot;

/* Prints each listener's matching route, backend and servers. `name` may be internationalised and
 * may be followed by a description of the request (explain/sample_request.h). An empty name means no SNI.
 * Returns NULL, or a static error message without printing anything. */
const char *explain_name(const struct config *c, const char *name, FILE *out);

/* Works like explain_name(), and adds which requests a running node forwards to other members. */
const char *explain_name_in_cluster(
	const struct config *c, const struct snapshot *v, const char *name, FILE *out);

/* Prints the middleware of an HTTP listener and its route, in request order. `route` may be NULL. */
void explain_middleware(const struct config *c, const struct config_listener *l,
	const struct config_route *route, FILE *out);

/* Skips a leading "https://" or "http://". */
const char *explain_name_in(const char *url);

/* Writes the normalized host of a name or a URL, or returns false. `ret` has HOSTNAME_SIZE bytes. */
bool explain_host_in(const char *url, char *ret);

#endif
