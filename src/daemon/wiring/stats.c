/* Connects the sampler of the counters. */
#include "control/admin/commands/commands.h"
#include "control/monitoring/stats/metrics.h"
#include "control/monitoring/stats/sampler.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(sampler, s->process, s->load, s->workers, s->servers);

static void tick(struct subsystems *s)
{
	sampler_tick(s->sampler, mono_now());
}

SUBSYSTEM_HOOK(configure, sampler_configure, sampler);
SUBSYSTEM_FREE(sampler);
const struct subsystem sampler_subsystem = {.open = open_sampler,
	.tick = tick,
	.configure = configure,
	.commands = stat_commands,
	.metrics = metrics_write_traffic,
	.free = free_sampler};
