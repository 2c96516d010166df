/* State and functions shared by the files of this folder. */
#ifndef CONTROL_MIRROR_INTERNAL_H
#define CONTROL_MIRROR_INTERNAL_H

#include "control/core/process.h"
#include "control/health/vip_checks.h"
#include "control/mirror/host.h"
#include "control/mirror/mirror.h"
#include "control/workers/workers.h"
#include "elect/elect.h"

/* The second byte of CLUSTER_RECORD_MIRROR. The first is MIRROR_MESSAGE_VERSION. */
enum mirror_offer { MIRROR_OFFER_NONE, MIRROR_OFFER_COPIES, MIRROR_OFFER_STOPPING };

enum mirror_phase {
	MIRROR_RUNNING,
	MIRROR_PASSIVE, /* a new process before mirror_join(), or an old one after its successor's */
	/* The steps of a suspension. */
	MIRROR_GATHERING,
	MIRROR_RELEASING,
	MIRROR_SUSPENDED,
};

struct mirror {
	struct mirror_deps deps;
	struct mirror_table *table; /* may be NULL, and then so are the next three */
	struct replica *replica;
	struct vip_checks *vip_checks;
	struct event *timer;
	enum mirror_phase phase;
	struct mirror_links links;
	struct mono scan_at;
	bool has_too_many_peers, has_warned;

	struct addr held[ELECT_VIPS_MAX];
	size_t n_held;
	bool is_hurrying; /* for a planned move */

	struct worker_command *batch; /* sessions to adopt, or NULL */
	size_t next_worker;

	void (*suspended)(void *arg);
	void *suspended_arg;
	struct mono gather_until;
	size_t releasing; /* outstanding WORKER_EVENT_MIRROR_IDLE */
};

/* Runs the due work from the loop, soon. */
void mirror_wake(struct mirror *m);

/* Adds one to, or takes one from, the table's `hurry`. */
void mirror_add_hurry(struct mirror *m, bool on);

/* Publishes this node's offer and passes the members to the replica. */
void mirror_sync_cluster(struct mirror *m);
enum mirror_offer mirror_offer_of(const struct mirror *m, uint64_t node);

/* handoff.c: advances a suspension. Returns the time of the next step. */
struct mono mirror_suspend_due(struct mirror *m, struct mono now);

/* sessions.c: implements replica_hooks.adopt, and sends the sessions that it has collected. */
bool mirror_adopt(void *arg, struct mirror_slot *s, const struct mirror_message *message);
void mirror_send_batch(struct mirror *m);

/* sources.c: checks the servers of mirroring listeners from the VIP. */
void mirror_check_servers(struct mirror *m, enum vip_check_cause cause);

#endif
