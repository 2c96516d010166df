/* The commands of the status socket (doc/runtime-api.md). NAME.c defines NAME_commands, and a descriptor in
 * src/daemon/wiring offers them. A new subsystem keeps its commands in its own folder. */
#ifndef CONTROL_ADMIN_COMMANDS_COMMANDS_H
#define CONTROL_ADMIN_COMMANDS_COMMANDS_H

#include "control/core/command.h"
#include "control/core/subsystems.h"

extern const struct command_def alerts_commands[], anycast_commands[], bans_commands[],
	certs_commands[], cli_commands[], cluster_commands[], diagnose_commands[],
	discovery_commands[], dns_commands[], events_commands[], failures_commands[],
	health_commands[], host_commands[], monitoring_commands[], reload_commands[],
	routes_commands[], server_commands[], sessions_commands[], show_commands[], stat_commands[],
	trace_commands[], upgrade_commands[], usage_commands[], vip_commands[];

extern const struct command_def chain_commands[], user_files_commands[];

/* Returns whether a listener or a backend has this name. */
bool command_is_proxy(const struct command *cmd, const char *name);

#endif
