/* Connects the list of hosts in maintenance. */
#include "control/routing/maintenance/maintenance.h"
#include "control/admin/commands/commands.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(maintenance, s->base, s->servers, s->cluster);
SUBSYSTEM_PROBLEMS(report, maintenance_report_problems, maintenance);
SUBSYSTEM_FREE(maintenance);
const struct subsystem maintenance_subsystem = {.open = open_maintenance,
	.problems = report,
	.commands = host_commands,
	.free = free_maintenance};
