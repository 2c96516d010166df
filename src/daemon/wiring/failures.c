/* Connects the list of recent failures. */
#include "control/monitoring/failures/failures.h"
#include "control/admin/commands/commands.h"
#include "control/monitoring/problem_sources/sources.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(failures, s->base, s->process, s->cluster, problems_failure_is_fault,
	problems_find_clue, s);
SUBSYSTEM_POLL(tick, failures_tick, failures);
SUBSYSTEM_FREE(failures);
const struct subsystem failures_subsystem = {
	.open = open_failures, .tick = tick, .commands = failures_commands, .free = free_failures};
