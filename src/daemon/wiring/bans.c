/* Connects the ban list and the automatic bans. */
#include "control/security/bans/bans.h"
#include "control/admin/commands/commands.h"
#include "control/security/bans/auto_bans.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(bans, s->base, s->event_log, s->workers, s->servers, s->cluster);
SUBSYSTEM_FREE(bans);
const struct subsystem bans_subsystem = {
	.open = open_bans, .commands = bans_commands, .free = free_bans};

SUBSYSTEM_OPEN(auto_bans, s->base, s->process, s->load, s->cluster, s->bans);
SUBSYSTEM_FREE(auto_bans);
const struct subsystem auto_bans_subsystem = {.open = open_auto_bans, .free = free_auto_bans};
