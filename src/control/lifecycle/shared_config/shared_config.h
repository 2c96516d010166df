/* The cluster's shared configurations (doc/internals/shared-configuration.md). Connects lib/rollout, which
 * makes the decisions, to the cluster's documents, to reloads and to the state directory. */
#ifndef CONTROL_LIFECYCLE_SHARED_CONFIG_SHARED_CONFIG_H
#define CONTROL_LIFECYCLE_SHARED_CONFIG_SHARED_CONFIG_H

#include "control/lifecycle/shared_config/host_tests.h"

struct shared_config;
struct subsystems;

/* Reads the stored history. Call before cluster_start(). */
struct shared_config *shared_config_new(const struct subsystems *deps);

/* Accepts NULL. Call it before the reload and the store are freed. */
void shared_config_free(struct shared_config *sc);

/* Reads the keys of the running configuration again, and retries a revision that failed to load. */
void shared_config_configure(struct shared_config *sc);

/* Acts on the current state in the next iteration of the loop. Call it once a second. */
void shared_config_schedule(struct shared_config *sc);

/* Returns false until a node that uses a shared configuration has heard from a peer and caught up.
 * Accepts NULL. */
bool shared_config_is_settled(const struct shared_config *sc);

/* Returns whether that member lacks the newest revision of a configuration that another live member runs.
 * Accepts NULL for `sc`. */
bool shared_config_is_behind(const struct shared_config *sc, const char *node);

#endif
