/* Connects DNS failover, and offers the command that drains a node. */
#include "control/failover/dns/dns_failover.h"
#include "control/core/command.h"
#include "control/lifecycle/state/state.h"
#include "daemon/wiring/subsystem.h"

#include <string.h>

static void run_set_node(struct command *cmd)
{
	bool is_drained = strcmp(cmd->args[4], "drain") == 0;
	const char *wrong;

	if (cmd->n_args != 5 || strcmp(cmd->args[3], "state") != 0 ||
		(!is_drained && strcmp(cmd->args[4], "ready") != 0))
		return command_error(cmd, "usage: set node <name> state drain | ready");
	wrong = dns_failover_drain(cmd->deps->dns_failover, cmd->args[2], is_drained);
	if (wrong)
		return command_error(cmd, "%s", wrong);
	state_save(cmd->deps->state);
}

static const struct command_def commands[] = {
	{.name = "set node",
		.usage = " <name> state drain|ready",
		.run = run_set_node,
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES,
		.help = "take a node's public addresses out of DNS, or let them return"},
	{0},
};

SUBSYSTEM_OPEN(dns_failover, s->base, s->process, s->event_log, s->cluster, s->announcements,
	s->servers, s->workers, s->load, &s->sockets->gaps);
SUBSYSTEM_HOOK(tick, dns_failover_tick, dns_failover);
SUBSYSTEM_PROBLEMS(report, dns_failover_report_problems, dns_failover);
SUBSYSTEM_FREE(dns_failover);
const struct subsystem dns_failover_subsystem = {.open = open_dns_failover,
	.tick = tick,
	.reloaded = tick,
	.problems = report,
	.commands = commands,
	.free = free_dns_failover};
