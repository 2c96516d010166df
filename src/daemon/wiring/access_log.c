/* Connects the access log. */
#include "control/monitoring/access_log/access_log.h"
#include "control/admin/commands/commands.h"
#include "daemon/wiring/subsystem.h"
#include "runtime/load_counters.h"

SUBSYSTEM_OPEN(access_log, s->base, s->process, s->workers, s->servers, &s->load->access_alarm);

/* Writes the waiting records to the log that they were made for. */
static void *prepare(struct subsystems *s, struct generation *next)
{
	access_log_drain(s->access_log);
	return next;
}

SUBSYSTEM_FREE(access_log);
const struct subsystem access_log_subsystem = {.open = open_access_log,
	.prepare = prepare,
	.commands = trace_commands,
	.free = free_access_log};
