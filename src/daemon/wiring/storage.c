/* Connects the detection of stalled storage. */
#include "control/core/storage/storage.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(storage, s->base, s->process, s->event_log, s->store);
SUBSYSTEM_POLL(tick, storage_tick, storage);
SUBSYSTEM_PROBLEMS(report, storage_report_problems, storage);
SUBSYSTEM_FREE(storage);
const struct subsystem storage_subsystem = {.open = open_storage,
	.is_early = true,
	.tick = tick,
	.problems = report,
	.free = free_storage};
