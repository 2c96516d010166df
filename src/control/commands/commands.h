/* The commands of the status socket (doc/runtime-api.md), one group per file. Each function adds its group to the table
 * with a copy of `deps`, which lists the only subsystems that the group can reach. `vip` is NULL on a node without VIPs. */
#ifndef CONTROL_COMMANDS_COMMANDS_H
#define CONTROL_COMMANDS_COMMANDS_H

#include "control/admin/command.h"

/* `show info`, `show stat`, `clear counters` */
struct stat_command_deps {
	const struct process *process;
	struct servers *servers;
	struct sampler *sampler;
	const struct stat_deps *stat;
};
void commands_add_stat(struct command_table *table, const struct stat_command_deps *deps);

/* `show activity`, `show backend`, `show servers state`, `show version` */
struct show_command_deps {
	const struct process *process;
	struct workers *workers;
	struct servers *servers;
	struct sampler *sampler;
};
void commands_add_show(struct command_table *table, const struct show_command_deps *deps);

/* `add server`, `del server`, `disable server`, `enable server`, `get weight`, `set maxconn server`,
 * `set server`, `set weight`, `shutdown sessions server` */
struct server_command_deps {
	struct workers *workers;
	struct servers *servers;
	struct overrides *overrides;
	struct state *state;
};
void commands_add_server(struct command_table *table, const struct server_command_deps *deps);

/* `ban`, `unban`, `show bans` */
struct bans_command_deps {
	struct bans *bans;
	struct auto_bans *auto_bans;
	struct state *state;
};
void commands_add_bans(struct command_table *table, const struct bans_command_deps *deps);

/* `show health`, `show services` */
struct health_command_deps {
	struct servers *servers;
	struct services *services;
	struct shared_health *shared_health;
};
void commands_add_health(struct command_table *table, const struct health_command_deps *deps);

/* `show errors`, `show sess`, `shutdown session` */
struct sessions_command_deps {
	const struct process *process;
	struct workers *workers;
	struct worker_queries *worker_queries;
	struct servers *servers;
};
void commands_add_sessions(struct command_table *table, const struct sessions_command_deps *deps);

/* `show routes`, `explain` */
struct routes_command_deps {
	const struct process *process;
	struct servers *servers;
};
void commands_add_routes(struct command_table *table, const struct routes_command_deps *deps);

/* `diagnose` */
struct diagnose_command_deps {
	const struct process *process;
	struct workers *workers;
	struct worker_queries *worker_queries;
	struct load *load;
	struct servers *servers;
	struct cluster *cluster;
	struct services *services;
	struct vip *vip;
	struct certificates *certificates;
	struct sampler *sampler;
	const struct acme *acme;
	const struct problem_source *problems;
};
void commands_add_diagnose(struct command_table *table, const struct diagnose_command_deps *deps);

/* `show problems`, `show responses`, `show traffic`, `show history` */
struct monitoring_command_deps {
	const struct stat_deps *stat;
	struct traffic *traffic;
	const struct problem_source *problems;
};
void commands_add_monitoring(
	struct command_table *table, const struct monitoring_command_deps *deps);

/* `show alerts`, `alert test` */
struct alerts_command_deps {
	struct alerts *alerts;
};
void commands_add_alerts(struct command_table *table, const struct alerts_command_deps *deps);

/* `show events` */
struct events_command_deps {
	struct event_log *events;
};
void commands_add_events(struct command_table *table, const struct events_command_deps *deps);

/* `show cluster`, `leave`, `forget` */
struct cluster_command_deps {
	const struct process *process;
	struct store *store;
	struct cluster *cluster;
	struct state *state;
	struct vip *vip;
	const struct cluster_status_deps *cluster_status;
};
void commands_add_cluster(struct command_table *table, const struct cluster_command_deps *deps);

/* `move vip` */
struct vip_command_deps {
	struct vip *vip;
};
void commands_add_vip(struct command_table *table, const struct vip_command_deps *deps);

/* `reload` */
struct reload_command_deps {
	struct store *store;
	struct state *state;
	struct reload *reload;
	const struct textbuf *discarded;
};
void commands_add_reload(struct command_table *table, const struct reload_command_deps *deps);

/* `renew`, `show certs`, `show tickets` */
struct certs_command_deps {
	const struct process *process;
	struct certificates *certificates;
	struct acme *acme;
};
void commands_add_certs(struct command_table *table, const struct certs_command_deps *deps);

/* `show trace` */
struct trace_command_deps {
	struct event_base *base;
	const struct process *process;
	struct servers *servers;
	struct access_log *access_log;
};
void commands_add_trace(struct command_table *table, const struct trace_command_deps *deps);

/* `show usage` */
struct usage_command_deps {
	const struct process *process;
	struct workers *workers;
	struct load *load;
	struct servers *servers;
	struct sampler *sampler;
};
void commands_add_usage(struct command_table *table, const struct usage_command_deps *deps);

/* `show discovery` */
struct discovery_command_deps {
	struct discovery *discovery;
};
void commands_add_discovery(struct command_table *table, const struct discovery_command_deps *deps);

/* `show anycast`, `set anycast` */
struct anycast_command_deps {
	struct store *store;
	struct anycast *anycast; /* NULL without anycast addresses */
};
void commands_add_anycast(struct command_table *table, const struct anycast_command_deps *deps);

/* `show dns` */
struct dns_command_deps {
	struct resolver *resolver;
};
void commands_add_dns(struct command_table *table, const struct dns_command_deps *deps);

/* `upgrade` */
struct upgrade_command_deps {
	struct upgrade *upgrade;
};
void commands_add_upgrade(struct command_table *table, const struct upgrade_command_deps *deps);

/* `set severity-output`, `set timeout`, `show cli level`, `operator`, `user`, `help`, `prompt`, `quit` */
void commands_add_cli(struct command_table *table);

#endif
