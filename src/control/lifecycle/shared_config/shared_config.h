/* The cluster's shared configurations (doc/internals/shared-configuration.md). Connects lib/rollout, which
 * makes the decisions, to the cluster's documents, to reloads and to the state directory. */
#ifndef CONTROL_LIFECYCLE_SHARED_CONFIG_SHARED_CONFIG_H
#define CONTROL_LIFECYCLE_SHARED_CONFIG_SHARED_CONFIG_H

#include "control/core/command.h"
#include "control/core/process.h"
#include "control/lifecycle/shared_config/host_tests.h"

struct metrics_writer;
struct problems;
struct shared_config;

struct shared_config_deps {
	struct event_base *base;
	const struct process *process;
	struct event_log *event_log;
	struct store *store;
	struct servers *servers;
	struct cluster *cluster;
	struct overrides *overrides;
	struct failures *failures;
	struct certificates *certificates;
	struct reload *reload;
	struct vip *vip;
	const struct member_servers *member_servers;
	const struct discovery *discovery;
	struct sockets *sockets;
	const struct load *load;
	const char *why_no_mirror; /* explains a NULL load->mirror */
	bool mirror_needs_restart; /* a restart is all that it takes */
};

/* Reads the stored history. Call before cluster_start(). */
struct shared_config *shared_config_new(const struct shared_config_deps *deps);

/* Accepts NULL. Call it before the reload and the store are freed. */
void shared_config_free(struct shared_config *sc);

/* Reads the keys of the running configuration again, and retries a revision that failed to load. */
void shared_config_configure(struct shared_config *sc);

/* Acts on the current state in the next iteration of the loop. Call it once a second. */
void shared_config_schedule(struct shared_config *sc);

/* Returns false until a node that uses a shared configuration has heard from a peer and caught up.
 * Accepts NULL. */
bool shared_config_is_settled(const struct shared_config *sc);

/* Returns whether that balancer must leave the VIPs to one with a better configuration.
 * Accepts NULL for `sc`. */
bool shared_config_is_behind(const struct shared_config *sc, const char *node);

void shared_report_problems(const struct shared_config *sc, struct problems *list);
void shared_write_metrics(const struct shared_config *sc, struct metrics_writer *w);

/* `show shared`, and the commands behind `aegisctl apply`. */
extern const struct command_def shared_config_commands[];

#endif
