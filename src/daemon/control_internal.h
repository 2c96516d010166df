/* The wiring between the control subsystems. Only src/daemon sees all of them. */
#ifndef DAEMON_CONTROL_INTERNAL_H
#define DAEMON_CONTROL_INTERNAL_H

#include "control/admin/command.h"
#include "control/dns/apply.h"
#include "control/lifecycle/handoff_state.h"
#include "control/lifecycle/reload.h"
#include "control/problems/problems.h"
#include "control/stats/metrics.h"
#include "control/stats/status.h"
#include "control/web/pages.h"
#include "control/workers/workers.h"
#include "daemon/control.h"
#include "daemon/host.h"

enum { CONTROL_SIGNALS = 5 };

struct control {
	struct control_setup setup;
	struct event_base *base;
	struct mailbox *mailbox; /* receives worker events */
	struct event *signals[CONTROL_SIGNALS];
	struct event *tick; /* once a second */
	struct mono ticked_at;
	struct reload_waiter discovery_reload;
	struct dns_peers peers; /* cluster.peers with the names resolved */

	/* Shared with the workers. */
	struct sockets *sockets;
	struct qsbr *snapshots;
	struct load *load;

	/* Subsystems, lowest layer first. */
	struct process process;
	struct workers workers;
	struct event_log *events;
	struct notifier *notifier; /* NULL without a cluster */
	struct store *store;
	struct worker_queries *worker_queries;
	struct cluster *cluster;
	struct servers *servers;
	struct overrides *overrides;
	struct textbuf discarded; /* the overrides that the last reload discarded */
	struct services *services;
	struct members *members;
	struct resolver *resolver;
	struct checks *checks;
	struct shared_health *shared_health;
	struct bans *bans;
	struct auto_bans *auto_bans;
	struct shared_limits *shared_limits; /* NULL without a cluster */
	struct state *state;
	struct mirror *mirror;
	struct vip *vip;	 /* NULL without VIPs */
	struct anycast *anycast; /* NULL without anycast addresses */
	struct alerts *alerts;
	struct certificates *certificates;
	struct acme *acme;
	struct sticky_secrets *sticky_secrets;
	struct user_files *user_files;
	struct discovery *discovery;
	struct access_log *access_log;
	struct sampler *sampler;
	struct traffic *traffic;
	struct reload *reload;
	struct upgrade *upgrade;
	struct stop *stop;
	struct admin *admin;
	struct login *login;
	struct web_server *web_server;
	struct command_table commands;
	struct host host;

	/* Inputs of the modules that have no state of their own. */
	struct stat_deps stat;
	struct cluster_status_deps cluster_status;
	struct metrics_deps metrics;
	struct problem_source problems;
	struct handoff_deps handoff;
	struct pages_deps pages;
};

/* subsystems.c: creates the subsystems in dependency order. Unit tests call the first step alone. */
bool control_open_state(struct control *c);
bool control_open_subsystems(struct control *c, char *why, size_t why_size);

/* commands.c: fills the command table. Returns false if out of memory. */
bool control_add_commands(struct control *c);

/* problems.c: implements problem_source.collect. */
void control_collect_problems(void *control, struct problems *list);

/* server_events.c: forwards server changes to the subsystems above the server table. */
void control_watch_servers(struct control *c);

/* dns_events.c: applies the resolver's answers. `force` passes on unchanged peers too. */
void control_on_dns_changed(void *control);
void control_update_peers(struct control *c, bool force);
struct config_cluster control_resolved_cluster(const struct control *c);

/* worker_events.c: mailbox callbacks that dispatch, or only free, a batch of worker events. */
void control_on_worker_events(struct mail *batch, void *control);
void control_drop_worker_events(struct mail *batch, void *arg);

/* reconfigure.c: implements reload_deps.apply. */
bool control_apply_config(void *control, struct config *config, char *why, size_t why_size);

#endif
