/* Lists what a configuration serves, so that the same hosts can be tested before and after a change. */
#ifndef CONTROL_LIFECYCLE_SHARED_CONFIG_HOST_TARGETS_H
#define CONTROL_LIFECYCLE_SHARED_CONFIG_HOST_TARGETS_H

#include "config/config.h"

/* One host of one route with one of its backends, or the default backend of a listener. */
struct host_target {
	const struct config_listener *listener;
	const struct config_route *route;     /* NULL for the default backend */
	const struct config_backend *backend; /* NULL: the route responds by itself */
	const char *host;		      /* a name or a wildcard; "": any */
	uint64_t key;		/* the same in every configuration that has the target */
	uint64_t loose_key;	/* also if its listener is renamed, or its route split */
	uint64_t digest;	/* of the settings that decide whether it works */
	uint64_t health_digest; /* of the backend's servers and their checks */
};

/* A list that points into its configuration. A zeroed one is empty. */
struct host_targets {
	struct host_target *all; /* sorted by loose_key */
	size_t n;
};

/* Returns false if out of memory. */
bool host_targets_list(const struct config *c, struct host_targets *ret);
void host_targets_release(struct host_targets *t);

/* Finds the counterpart of a target from another configuration, or returns NULL. */
const struct host_target *host_targets_find(
	const struct host_targets *t, const struct host_target *other);

/* Writes a name for messages, such as "example.org/api" or "listener db". */
const char *host_target_name(const struct host_target *t, char *buf, size_t size);

#endif
