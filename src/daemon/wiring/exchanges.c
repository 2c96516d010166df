/* Connects the recent exchanges, and the hosts that they show to be broken. */
#include "control/monitoring/exchanges/exchanges.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(
	exchanges, s->base, s->process, s->servers, s->cluster, s->failures, s->workers, s->alerts);
SUBSYSTEM_HOOK(tick, exchanges_tick, exchanges);
SUBSYSTEM_PROBLEMS(problems, exchanges_problems, exchanges);
SUBSYSTEM_FREE(exchanges);
const struct subsystem exchanges_subsystem = {.open = open_exchanges,
	.tick = tick,
	.reloaded = tick,
	.problems = problems,
	.free = free_exchanges};
