/* Connects `show top`. */
#include "control/monitoring/top/top.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(top, s->base, s->cluster, s->worker_queries);
SUBSYSTEM_FREE(top);
const struct subsystem top_subsystem = {
	.open = open_top, .commands = top_commands, .free = free_top};
