/* Connects the recent exchanges, and the hosts that they show to be broken. */
#include "control/monitoring/broken_hosts/broken_hosts.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(broken_hosts, s->base, s->process, s->servers, s->cluster, s->failures, s->workers,
	s->alerts);
SUBSYSTEM_HOOK(tick, broken_hosts_tick, broken_hosts);
SUBSYSTEM_PROBLEMS(problems, broken_hosts_problems, broken_hosts);
SUBSYSTEM_FREE(broken_hosts);
const struct subsystem broken_hosts_subsystem = {.open = open_broken_hosts,
	.tick = tick,
	.reloaded = tick,
	.problems = problems,
	.free = free_broken_hosts};
