/* The in-memory state that a hot upgrade passes to the new process: server health, counters,
 * limits, secrets and cluster membership. Entries are matched by name, and unknown ones are ignored. */
#ifndef CONTROL_LIFECYCLE_HANDOFF_STATE_H
#define CONTROL_LIFECYCLE_HANDOFF_STATE_H

#include "base/span.h"
#include "control/cluster/cluster.h"
#include "control/core/process.h"
#include "control/failover/vip/vip.h"

#include <stddef.h>
#include <stdint.h>

enum { HANDOFF_SESSIONS = 4096 };

/* The state of the dashboard's login, which owns it. */
struct handoff_login {
	struct sources *per_source, *total; /* attempts */
	/* A session's expiry time is unique. Entry TIME % HANDOFF_SESSIONS holds it after a sign-out. */
	uint64_t signed_out[HANDOFF_SESSIONS];
};

struct handoff_deps {
	const struct process *process;
	struct load *load;
	struct workers *workers;
	struct servers *servers;
	struct sampler *sampler;
	struct auto_bans *auto_bans;
	const json_t *saved; /* may be NULL */
};

/* Adds health, counters, limits and an empty set of secrets. */
void handoff_save(const struct handoff_deps *deps, json_t *state);

/* Returns the cluster and VIP state as malloc'd bytes, or NULL if out of memory. `v` may be
 * NULL. */
enum { HANDOFF_CLUSTER_FORMAT = 1 };
uint8_t *handoff_save_cluster(const struct cluster *cl, const struct vip *v, size_t *ret_n);

/* Restores that state and starts the cluster. With empty or malformed state, peers see a
 * restart. */
void handoff_restore_cluster(struct cluster *cl, struct vip *v, struct span saved);

/* Save and load a secret, which only the two processes can read. `secret` and `saved` may be NULL.
 * handoff_secret() returns false if the secret is absent. */
enum { HANDOFF_SECRET_BYTES = 32 };
void handoff_save_secret(json_t *state, const char *name, const uint8_t *secret);
bool handoff_secret(const json_t *saved, const char *name, uint8_t ret[HANDOFF_SECRET_BYTES]);

/* Restores health, counters and limits from deps->saved. */
void handoff_restore(const struct handoff_deps *deps);

/* Replaces the inherited counters and limits with those in deps->saved, which may be NULL. */
void handoff_update_counters(const struct handoff_deps *deps);

/* Returns the rate limits and auto_ban counts (handoff_limits.c) as an owned object, or NULL if out of memory. */
json_t *handoff_save_limits(const struct handoff_deps *deps);

/* Adopts the old process's hash key. Call before anything is hashed. `limits` may be NULL. */
void handoff_restore_hash_key(struct load *load, const json_t *limits);

/* Merges the saved state into this process. Workers may be running. `limits` may be NULL. */
void handoff_restore_limits(const struct handoff_deps *deps, const json_t *limits);

/* Save and restore the login's part of `limits`. Saving returns whether a session was signed out. */
bool handoff_save_login(json_t *limits, const struct handoff_login *login);
void handoff_restore_login(const json_t *limits, struct handoff_login *login);

#endif
