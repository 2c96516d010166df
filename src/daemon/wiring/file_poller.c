/* Connects the thread that polls files. */
#include "control/core/file_poller.h"
#include "daemon/wiring/subsystem.h"

static bool open_file_poller(struct subsystems *s)
{
	s->file_poller = file_poller_new(s->base);
	return s->file_poller != NULL;
}

SUBSYSTEM_HOOK(tick, file_poller_start, file_poller);
SUBSYSTEM_FREE(file_poller);
const struct subsystem file_poller_subsystem = {
	.open = open_file_poller, .tick = tick, .free = free_file_poller};
