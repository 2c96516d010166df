/* Connects each group of status socket commands to its subsystems. `help` lists them in this order. */
#include "daemon/control_internal.h"

#include "control/commands/commands.h"

static void add_traffic_commands(struct control *c, struct command_table *table)
{
	commands_add_stat(table, &(struct stat_command_deps){.process = &c->process,
					 .servers = c->servers,
					 .sampler = c->sampler,
					 .stat = &c->stat});
	commands_add_show(table, &(struct show_command_deps){.process = &c->process,
					 .workers = &c->workers,
					 .servers = c->servers,
					 .sampler = c->sampler});
	commands_add_server(table, &(struct server_command_deps){.workers = &c->workers,
					   .servers = c->servers,
					   .overrides = c->overrides,
					   .state = c->state});
	commands_add_bans(
		table, &(struct bans_command_deps){
			       .bans = c->bans, .auto_bans = c->auto_bans, .state = c->state});
	commands_add_health(table, &(struct health_command_deps){.servers = c->servers,
					   .services = c->services,
					   .shared_health = c->shared_health});
	commands_add_sessions(table, &(struct sessions_command_deps){.process = &c->process,
					     .workers = &c->workers,
					     .worker_queries = c->worker_queries,
					     .servers = c->servers});
	commands_add_routes(table,
		&(struct routes_command_deps){.process = &c->process, .servers = c->servers});
	commands_add_diagnose(table, &(struct diagnose_command_deps){.process = &c->process,
					     .workers = &c->workers,
					     .worker_queries = c->worker_queries,
					     .load = c->load,
					     .servers = c->servers,
					     .cluster = c->cluster,
					     .services = c->services,
					     .vip = c->vip,
					     .certificates = c->certificates,
					     .sampler = c->sampler,
					     .acme = c->acme,
					     .problems = &c->problems});
	commands_add_monitoring(
		table, &(struct monitoring_command_deps){
			       .stat = &c->stat, .traffic = c->traffic, .problems = &c->problems});
}

static void add_node_commands(struct control *c, struct command_table *table)
{
	commands_add_events(table, &(struct events_command_deps){.events = c->events});
	commands_add_alerts(table, &(struct alerts_command_deps){.alerts = c->alerts});
	commands_add_cluster(table, &(struct cluster_command_deps){.process = &c->process,
					    .store = c->store,
					    .cluster = c->cluster,
					    .state = c->state,
					    .vip = c->vip,
					    .cluster_status = &c->cluster_status});
	commands_add_vip(table, &(struct vip_command_deps){.vip = c->vip});
	commands_add_anycast(
		table, &(struct anycast_command_deps){.store = c->store, .anycast = c->anycast});
	commands_add_reload(table, &(struct reload_command_deps){.store = c->store,
					   .state = c->state,
					   .reload = c->reload,
					   .discarded = &c->discarded});
	commands_add_certs(table,
		&(struct certs_command_deps){
			.process = &c->process, .certificates = c->certificates, .acme = c->acme});
	commands_add_trace(table, &(struct trace_command_deps){.base = c->base,
					  .process = &c->process,
					  .servers = c->servers,
					  .access_log = c->access_log});
	commands_add_usage(table, &(struct usage_command_deps){.process = &c->process,
					  .workers = &c->workers,
					  .load = c->load,
					  .servers = c->servers,
					  .sampler = c->sampler});
	commands_add_discovery(table, &(struct discovery_command_deps){.discovery = c->discovery});
	commands_add_dns(table, &(struct dns_command_deps){.resolver = c->resolver});
	commands_add_upgrade(table, &(struct upgrade_command_deps){.upgrade = c->upgrade});
	commands_add_cli(table);
}

bool control_add_commands(struct control *c)
{
	c->stat = (struct stat_deps){.process = &c->process,
		.workers = &c->workers,
		.load = c->load,
		.servers = c->servers,
		.sampler = c->sampler};
	c->cluster_status = (struct cluster_status_deps){
		.mirror = c->mirror, .process = &c->process, .cluster = c->cluster, .vip = c->vip};
	c->problems = (struct problem_source){control_collect_problems, c};
	add_traffic_commands(c, &c->commands);
	add_node_commands(c, &c->commands);
	return !c->commands.failed;
}
