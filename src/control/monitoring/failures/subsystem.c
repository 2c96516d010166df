/* Connects the list of recent failures. */
#include "control/core/subsystem.h"
#include "control/admin/commands/commands.h"
#include "control/monitoring/failures/failures.h"

SUBSYSTEM_OPEN(failures);
SUBSYSTEM_FREE(failures);
const struct subsystem failures_subsystem = {
	.open = open_failures, .commands = failures_commands, .free = free_failures};
