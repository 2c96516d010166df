/* Persists the cluster's items (overrides, bans, voters) and this node's override records in
 * state_dir/state.json. Deletions are saved too, so that a stale peer cannot undo them. */
#ifndef CONTROL_LIFECYCLE_STATE_STATE_H
#define CONTROL_LIFECYCLE_STATE_STATE_H

#include "control/core/process.h"

#include <stdbool.h>

struct state_deps {
	struct event_base *base;
	const struct process *process;
	struct store *store;
	struct servers *servers;
	struct cluster *cluster;
	struct overrides *overrides;
	struct bans *bans;
};

/* Starts saving changes from any node, after a short delay. */
struct state *state_open(const struct state_deps *deps);

/* Saves pending changes at the end. That runs the cluster's hooks, so call it before any subscriber
 * of the cluster is freed. */
void state_stop(struct state *s);

/* Frees `s`. Accepts NULL. */
void state_close(struct state *s);

/* Loads and applies the file. An invalid file is logged, renamed to state.json.bad and ignored as
 * a whole. Call before cluster_start() and servers_set_hooks(). */
void state_load(struct state *s);

/* Queues pending changes for writing now. The status socket delays a command's response until
 * they are on disk. */
void state_save(struct state *s);

/* Rewrites the whole file, which another process may have changed. */
void state_rewrite(struct state *s);

/* Returns the errno of the last write, or 0. */
int state_error(const struct state *s);

/* Returns whether there is nothing to persist. */
bool state_is_empty(const struct state *s);

/* Retries a failed write. Call once a second. */
void state_tick(struct state *s);

#endif
