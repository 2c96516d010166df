/* This node's virtual IPs (doc/failover.md). lib/elect chooses each owner, and lib/vipaddr
 * configures and announces the address.
 *
 * The kernel holds a VIP on a short lease, which is renewed only while this node owns it and its
 * workers make progress. A crashed or hung process therefore loses the address. */
#ifndef CONTROL_FAILOVER_VIP_VIP_H
#define CONTROL_FAILOVER_VIP_VIP_H

#include "config/config.h"
#include "control/cluster/vip_remote.h"
#include "control/core/process.h"
#include "elect/elect.h"

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

enum {
	VIP_LEASE_S = 2,
	VIP_RENEW_MS = 500,
	/* a worker without progress for this long, and for the failure timeout, has stalled */
	VIP_STUCK_MIN_MS = 1000,
};

struct vip;

struct vip_deps {
	struct event_base *base;
	const struct process *process;
	struct load *load;
	struct notifier *notifier;
	struct event_log *event_log;
	struct workers *workers;
	struct store *store;
	struct storage *storage;
	struct servers *servers;
	struct cluster *cluster;
	struct announcements *announcements;
	struct shared_health *shared_health;
	struct mirror *mirror;
	const struct port_gaps *port_gaps;
	struct state *state; /* only for `save_state`, which writes the replicated items to disk */
	void (*save_state)(struct state *state);
};

/* Removes stale addresses and joins the election. Call between state_load() and cluster_start(),
 * and only on a node with VIPs. `resolved` has the peers with their names resolved. Returns NULL on failure. */
struct vip *vip_new(const struct vip_deps *deps, const struct config_cluster *resolved, char *why,
	size_t why_size);

enum { VIP_SAVE_MAX = ELECT_HANDOFF_MAX + 2 + 32 * ELECT_VIPS_MAX + 4 };

/* Writes the election state for a hot upgrade. Returns its size. */
size_t vip_save(const struct vip *v, uint8_t ret[VIP_SAVE_MAX]);

/* Leaves the addresses to the new process: stops renewing or removing them, and completes all
 * waiters. Accepts NULL. */
void vip_hand_over(struct vip *v);

/* Creates a passive instance in the new process. It touches no address before vip_join(). */
struct vip *vip_new_passive(const struct vip_deps *deps, const struct config_cluster *resolved,
	char *why, size_t why_size);

/* Resumes from vip_save(), after cluster_start(). Empty or malformed state causes a normal
 * start. */
void vip_join(struct vip *v, struct span saved);

/* Releases any VIP still held. Accepts NULL. */
void vip_free(struct vip *v);

/* Transfers all VIPs to peers and ends their connections, and calls `done` once. With
 * `permanent` the node also resigns as a voter. A second call waits for the same stop, or
 * completes at once if it has ended. */
void vip_stop(struct vip *v, bool permanent, void (*done)(void *arg), void *arg);

/* Returns whether the node could not resign, because no other voter remains. */
bool vip_remains_voter(const struct vip *v);

/* Returns whether a permanent stop has begun. */
bool vip_is_leaving(const struct vip *v);

/* Handles WORKER_EVENT_ADDRESS_RESET. */
void vip_on_address_reset(struct vip *v, uint64_t tag, size_t n);

/* Applies the reloadable cluster settings, including the VIPs. A new peer becomes a voter once it joins. */
void vip_configure(struct vip *v, const struct config_cluster *conf);

/* Sets how this node's shared configuration compares with the others', as for elect_set_standing().
 * Accepts NULL. */
void vip_set_standing(struct vip *v, unsigned failed);

/* Says why a VIP's owner accepts connections and `node` does not, or returns NULL. */
const char *vip_unreachable_reason(const struct vip *v, size_t slot, const char *node);

/* Tests whether another problem says why no peer is reachable. Accepts NULL. */
bool vip_explains_isolation(const struct vip *v);

/* Tests whether this node holds a VIP although another node has a working server for a backend that
 * is down here, and forwarding cannot help. Accepts NULL for `v`. */
bool vip_holds_without(const struct vip *v, size_t backend);

/* Removes a voter by name, or by its address in `peers` if it never joined. cluster_forget()
 * removes the member itself. */
enum elect_result vip_forget(struct vip *v, const char *name);

struct vip_wait {
	void (*cb)(void *arg, bool ok, const char *text);
	void *arg;
};

/* Moves a VIP to `node`. If the result is ELECT_STARTED, calls `wait.cb` on completion, possibly
 * before returning. */
enum elect_result vip_move(struct vip *v, size_t slot, const char *node, struct vip_wait wait);

/* Removes the waiter with this `arg`. The move continues. */
void vip_move_cancel(struct vip *v, void *arg);

void vip_quorum(const struct vip *v, struct elect_quorum *ret);

/* Iterates over the names of dead or stopped voters. Start with *cursor = 0; NULL ends the list. */
const char *vip_next_absent(const struct vip *v, size_t *cursor);

/* Likewise for the voters that this node has not heard of since it started. */
const char *vip_next_unheard(const struct vip *v, size_t *cursor);

/* Returns whether the gateway that breaks ties between two voters has stopped responding, and
 * writes its address. */
bool vip_silent_gateway(const struct vip *v, char ret[ADDR_TEXT_MAX]);

/* Returns whether two live voters have no gateway to break a tie. */
bool vip_lacks_gateway(const struct vip *v);

/* Describes the tracked command that keeps this node from holding VIPs, or returns NULL. */
const char *vip_track_failure(const struct vip *v);

/* Returns whether a required tracked command fails, or has not passed yet. */
bool vip_is_barred(const struct vip *v);

/* Adds the current faults to `list`. Accepts NULL for `v`. */
struct problems;
void vip_report_problems(const struct vip *v, struct problems *list);

/* Returns the number of VIPs, 0 if `v` is NULL. */
size_t vip_count(const struct vip *v);

/* Finds a VIP's index. The prefix length is optional. */
bool vip_find(const struct vip *v, const char *address, size_t *ret);
void vip_status(const struct vip *v, size_t i, struct vip_status *ret);

/* Return parts of `show cluster json` as new references, or NULL if out of memory. */
json_t *vip_json(const struct vip *v);
json_t *vip_status_json(const struct vip_status *status);
json_t *vip_quorum_json(const struct vip *v);

#endif
