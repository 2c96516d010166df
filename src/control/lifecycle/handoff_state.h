/* The in-memory state that a hot upgrade passes to the new process: server health, counters,
 * limits, secrets and cluster membership. Entries are matched by name, and unknown ones are ignored. */
#ifndef CONTROL_LIFECYCLE_HANDOFF_STATE_H
#define CONTROL_LIFECYCLE_HANDOFF_STATE_H

#include "base/span.h"
#include "control/cluster/cluster.h"
#include "control/vip/vip.h"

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
	struct workers *workers;
	struct servers *servers;
	struct certificates *certificates; /* this and the next two are needed only for saving */
	struct sticky_secrets *sticky_secrets;
	const uint8_t *login_key;  /* signs dashboard sessions */
	struct resolver *resolver; /* may be NULL; restores itself */
	struct sampler *sampler;
	struct load *load;
	struct auto_bans *auto_bans;
	struct handoff_login *login; /* NULL until the login exists */
};

/* Returns health, counters and secrets as malloc'd JSON, or NULL if out of memory. */
char *handoff_save(const struct handoff_deps *deps);

/* Returns the cluster and VIP state as malloc'd bytes, or NULL if out of memory. `v` may be
 * NULL. */
enum { HANDOFF_CLUSTER_FORMAT = 1 };
uint8_t *handoff_save_cluster(const struct cluster *cl, const struct vip *v, size_t *ret_n);

/* Restores that state and starts the cluster. With empty or malformed state, peers see a
 * restart. */
void handoff_restore_cluster(struct cluster *cl, struct vip *v, struct span saved);

/* Extracts the secret "tickets", "sticky", "login" or "login2" from the JSON, which may be NULL.
 * Returns false if it is absent. */
enum { HANDOFF_SECRET_BYTES = 32 };
bool handoff_secret(const char *text, const char *name, uint8_t ret[HANDOFF_SECRET_BYTES]);

/* Restores health, counters and limits. Call after state_load(), before checks and workers start. */
void handoff_restore(const struct handoff_deps *deps, const char *text);

/* Replaces the inherited counters and limits with newer ones. `text` may be NULL. */
void handoff_update_counters(const struct handoff_deps *deps, const char *text);

#endif
