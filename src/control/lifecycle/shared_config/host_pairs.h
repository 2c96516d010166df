/* Decides which target of a proposed configuration takes over from which of the running one. A target that the
 * proposal removes on purpose gets no pair. */
#ifndef CONTROL_LIFECYCLE_SHARED_CONFIG_HOST_PAIRS_H
#define CONTROL_LIFECYCLE_SHARED_CONFIG_HOST_PAIRS_H

#include "control/lifecycle/shared_config/host_targets.h"

/* A host before and after a change. It has no pointer into either configuration. */
struct host_pair {
	struct host_keys before, after;
	char *host;	 /* the narrower of the two, if one is a wildcard */
	char *name;	 /* for messages */
	char *container; /* the container that serves it; NULL: none */
	uint64_t digest; /* of the proposed target */
	uint64_t old_health_digest;
	/* A discovered target must stay on this port if that is not 0. Only the container's labels can tell
	 * whether it does, so `after` equals `before`. */
	uint16_t port;
	bool is_discovered;
	bool may_vanish; /* the proposal narrows discovery in a way that can remove it */
	bool is_new;	 /* `before` is not set */
	bool is_changed;
};

/* A zeroed one is empty. */
struct host_pairs {
	struct host_pair *all;
	size_t n;
};

/* Returns false if out of memory. */
bool host_pairs_list(
	const struct host_targets *running, const struct config *next, struct host_pairs *ret);
void host_pairs_release(struct host_pairs *pairs);

/* Finds a pair's target in the configuration from before or after the change. Returns false if it has none. */
bool host_pair_find(const struct host_pair *p, const struct host_targets *list, bool is_after,
	struct host_target *ret);

#endif
