/* Counts the offenses that workers and other nodes report, and bans the clients that reach the
 * limit of an auto_ban rule. Memory, cluster traffic and the rate of new bans are bounded. */
#ifndef CONTROL_SECURITY_BANS_AUTO_BANS_H
#define CONTROL_SECURITY_BANS_AUTO_BANS_H

#include "control/core/process.h"
#include "runtime/message.h"

struct auto_bans;

struct auto_bans_deps {
	struct event_base *base;
	const struct process *process;
	struct load *load;
	struct cluster *cluster;
	struct bans *bans;
};

struct auto_bans *auto_bans_new(const struct auto_bans_deps *deps);

/* Accepts NULL. */
void auto_bans_free(struct auto_bans *a);

/* Handles WORKER_EVENT_OFFENSES. */
void auto_bans_on_offenses(struct auto_bans *a, const struct client_offenses *all, size_t n);

/* Returns the offense counts for an upgrade handoff. Without `create`, NULL means that there are none. */
struct windows *auto_bans_windows(struct auto_bans *a, bool create);

/* Tests whether a network contains a member or a trusted proxy (security/bans/trusted.h). */
bool auto_bans_spares(struct auto_bans *a, const struct addr_prefix *p);

#endif
