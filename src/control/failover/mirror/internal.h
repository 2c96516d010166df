/* State and functions shared by the files of this folder. */
#ifndef CONTROL_FAILOVER_MIRROR_INTERNAL_H
#define CONTROL_FAILOVER_MIRROR_INTERNAL_H

#include "control/backends/health/vip_checks.h"
#include "control/cluster/cluster.h"
#include "control/core/process.h"
#include "control/core/workers/workers.h"
#include "control/failover/mirror/host.h"
#include "control/failover/mirror/mirror.h"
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
	struct cluster_subscriber subscriber;
	struct mirror_table *table; /* may be NULL, and then so are the next three */
	struct replica *replica;
	struct vip_checks *vip_checks;
	struct event *timer;
	enum mirror_phase phase;
	struct mirror_links links;
	uint64_t mss_inputs;		  /* a hash of what the listeners' MSS was derived from */
	struct event *watch, *scan_timer; /* for changes of the interfaces and their filters */
	struct mono scanned_at;
	struct mono copies_until, copies_deadline; /* for mirror_awaits_copies() */
	uint32_t routes_epoch;			   /* for which the copies were checked */
	unsigned busy_s; /* consecutive seconds with a connection that is MIRROR_BUSY */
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

/* mss.c: makes mirroring listeners offer an MSS that fits their servers. */
void mirror_offer_mss(struct mirror *m, struct mono now);

/* sources.c: sets the flag of each backend that the listener uses, by its index. */
void mirror_flag_backends(const struct config_listener *l, bool *flags);

/* readiness.c: starts and stops following the interfaces. The first scan runs from the loop, when the
 * VIPs of a killed process are gone: until then, its programs must keep the kernel from resetting
 * its connections. */
bool mirror_watch_start(struct mirror *m);
void mirror_watch_stop(struct mirror *m);

/* Attaches and repairs the filters. */
void mirror_scan(struct mirror *m, struct mono now);

/* Implements replica_hooks.check. */
enum mirror_refusal mirror_check(void *arg, const struct mirror_slot *s, bool is_owned);

/* sources.c: checks the servers of mirroring listeners from the VIP. */
void mirror_check_servers(struct mirror *m, enum vip_check_cause cause);

#endif
