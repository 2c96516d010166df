/* Lists what a configuration serves, so that the same hosts can be tested before and after a change. */
#ifndef CONTROL_LIFECYCLE_SHARED_CONFIG_HOST_TARGETS_H
#define CONTROL_LIFECYCLE_SHARED_CONFIG_HOST_TARGETS_H

#include "config/config.h"

/* What identifies a target in every configuration that has it. Each key covers the one above it. */
struct host_keys {
	uint64_t host;
	uint64_t place; /* with the path and the condition */
	uint64_t loose; /* with the use of TLS, and for any host the listener's name */
	uint64_t exact; /* with the listener's name and the share of a split */
};

/* One host of one route with one of its backends, or the default backend of a listener. */
struct host_target {
	const struct config_listener *listener;
	const struct config_route *route;     /* NULL for the default backend */
	const struct config_backend *backend; /* NULL: the route responds by itself */
	const char *host;		      /* a name or a wildcard; "": any */
	struct host_keys keys;
	uint64_t digest;	/* of the settings that decide whether it works */
	uint64_t health_digest; /* of the backend's servers and their checks */
	bool is_discovered;
};

/* A list that points into its configuration. A zeroed one is empty. */
struct host_targets {
	const struct config *config;
	struct host_target *all; /* sorted by keys.host, then by keys.loose */
	size_t n;
};

/* Returns false if out of memory. */
bool host_targets_list(const struct config *c, struct host_targets *ret);
void host_targets_release(struct host_targets *t);

/* Finds the target with this exact key, or else one with this loose key, or returns NULL. */
const struct host_target *host_targets_find(
	const struct host_targets *t, const struct host_keys *keys);

/* Returns the first of the *ret_n targets that have exactly this host or wildcard. */
const struct host_target *host_targets_of(
	const struct host_targets *t, const char *host, size_t *ret_n);

/* Writes a name for messages, such as "example.org/api" or "listener db". */
const char *host_target_name(const struct host_target *t, char *buf, size_t size);

#endif
