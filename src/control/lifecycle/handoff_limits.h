/* Passes rate limits, auto_ban counts and ended dashboard sessions through a hot upgrade. */
#ifndef CONTROL_LIFECYCLE_HANDOFF_LIMITS_H
#define CONTROL_LIFECYCLE_HANDOFF_LIMITS_H

#include "control/lifecycle/handoff_state.h"

#include <jansson.h>

/* Returns an owned object, or NULL if out of memory. */
json_t *handoff_save_limits(const struct handoff_deps *deps);

/* Adopts the old process's hash key. Call before anything is hashed. `limits` may be NULL. */
void handoff_restore_hash_key(struct load *load, const json_t *limits);

/* Merges the saved state into this process. Workers may be running. `limits` may be NULL. */
void handoff_restore_limits(const struct handoff_deps *deps, const json_t *limits);

#endif
