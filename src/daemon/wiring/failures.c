/* Connects the list of recent failures. */
#include "control/core/subsystem.h"
#include "control/admin/commands/commands.h"
#include "control/monitoring/failures/failures.h"
#include "control/monitoring/problem_sources/sources.h"

static bool open_failures(struct subsystems *s)
{
	s->failures = failures_new(s, problems_failure_is_fault);
	return s->failures != NULL;
}

SUBSYSTEM_HOOK(tick, failures_tick, failures);
SUBSYSTEM_FREE(failures);
const struct subsystem failures_subsystem = {
	.open = open_failures, .tick = tick, .commands = failures_commands, .free = free_failures};
