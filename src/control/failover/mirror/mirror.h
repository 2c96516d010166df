/* The control side of connection mirroring (doc/mirroring.md). It keeps the packet
 * path attached, and connects lib/mirror/replica.h to the cluster, the workers and the VIPs.
 * Without a table, it only reports why connections stay on sockets. */
#ifndef CONTROL_FAILOVER_MIRROR_MIRROR_H
#define CONTROL_FAILOVER_MIRROR_MIRROR_H

#include "control/core/process.h"
#include "mirror/replica.h"
#include "runtime/message.h"
#include "runtime/sockets/inherited_sockets.h"
#include "runtime/sockets/sockets.h"

#include <jansson.h>

/* The longest that a planned move or an upgrade waits for switches. */
enum { MIRROR_HURRY_MS = 2000 };

struct config_vip;
struct mirror;
struct problems;
struct textbuf;

struct mirror_deps {
	struct event_base *base;
	const struct process *process;
	struct load *load;
	struct workers *workers;
	struct servers *servers;
	struct cluster *cluster;
	const char *why_no_mirror; /* explains a NULL load->mirror */
	bool is_upgrade;
	struct checks *checks;
};

/* In a hot upgrade, no connection is mirrored or adopted before mirror_join(). */
struct mirror *mirror_new(const struct mirror_deps *deps);

/* Detaches the programs, unless a new process uses them. Call after the workers have exited.
 * Accepts NULL. */
void mirror_free(struct mirror *m);

/* Renews the lease, and looks for new interfaces and for servers to check. Call once a second. */
void mirror_tick(struct mirror *m, struct mono now);

/* Handles WORKER_EVENT_MIRROR_*. */
void mirror_on_worker_event(struct mirror *m, const struct worker_event *e, struct mono now);

/* Checks soon whether a server that refused a connection refuses only the VIP. */
void mirror_on_connect_failed(struct mirror *m, uint32_t server);

/* --- VIPs --- */

/* Sets the VIPs that this node holds. Workers adopt the connections of a new one, and release the
 * replicated connections of one that is gone. */
void mirror_set_vips(struct mirror *m, const struct addr *held, size_t n);

/* Tests whether this node has just started, and may still be receiving its peers' records. It must
 * not take a VIP yet, because the kernel resets a connection that has no record. */
bool mirror_awaits_copies(const struct mirror *m, struct mono now);

/* Announces that this node is about to add a VIP. */
void mirror_vip_arrives(struct mirror *m, const struct config_vip *vip, struct mono now);

/* Announces that a VIP leaves for the node `heir`, or 0 if that is unknown. The connections that it
 * cannot carry are reset rather than released. */
void mirror_vip_leaves(struct mirror *m, const struct addr *vip, uint64_t heir);

/* Starts or stops mirroring connections of any age, for a planned move. */
void mirror_set_hurry(struct mirror *m, bool on);

/* Tests whether a live peer takes copies. */
bool mirror_has_heir(const struct mirror *m);

/* Test whether the peers have replied to every change, and whether no switch is outstanding either. */
bool mirror_is_flushed(const struct mirror *m);
bool mirror_is_settled(const struct mirror *m);

/* --- hot upgrade --- */

/* Passes the table's descriptors to `give`, and returns its result. */
int mirror_each_socket(const struct mirror *m, sockets_give *give, void *arg);

/* Mirrors all connections, and takes them from the workers. Calls `done` later, from the loop. */
void mirror_suspend(struct mirror *m, void (*done)(void *arg), void *arg);

/* Passes a suspended instance's records to `give` as a memfd. Otherwise tells the peers that
 * this node takes no more copies. Returns 0 or a negative errno. */
int mirror_save(struct mirror *m, sockets_give *give, void *arg);

/* End or cancel a suspension: after a failed upgrade, and after a successful one. */
void mirror_resume(struct mirror *m);
void mirror_hand_over(struct mirror *m);

/* Continues with the old process's records. Call after the cluster and the VIPs are restored. */
void mirror_join(struct mirror *m, struct inherit *inherit);

/* --- status --- */

/* Tests whether a listener has `mirror` or a table exists. Accepts NULL. */
bool mirror_is_in_use(const struct mirror *m);
struct replica_counts mirror_counts(const struct mirror *m);

/* Format the part of `show cluster`: NULL and nothing unless mirroring is in use. */
json_t *mirror_json(const struct mirror *m);
void mirror_text(const struct mirror *m, struct textbuf *out);

/* Tests each interface of the packet path, and describes it for `diagnose`. Returns the name of one
 * that fails the test for a reason that is not on the problem list, or NULL. */
const char *mirror_diagnose(const struct mirror *m, struct textbuf *out);

/* The kinds of problem that concern every listener with `mirror`, and NULL. */
extern const char *const mirror_problem_kinds[];

/* Adds the current faults to `list`. Accepts NULL for `m`. */
void mirror_report_problems(const struct mirror *m, struct problems *list);

#endif
