/* Connects the server table and its overrides. */
#include "control/admin/commands/commands.h"
#include "control/backends/servers/overrides.h"
#include "control/backends/servers/reload.h"
#include "daemon/wiring/subsystem.h"

static bool open_servers(struct subsystems *s)
{
	s->servers = servers_new(s->process->generation, s->snapshots, s->load, s->event_log);
	return s->servers && servers_defer_publishing(s->servers, s->base);
}

static void tick(struct subsystems *s)
{
	servers_tick(s->servers, mono_now());
}

static void *prepare(struct subsystems *s, struct generation *next)
{
	return servers_prepare(s->servers, next, s->why, sizeof(s->why));
}

static void roll_back(struct subsystems *s, void *prepared)
{
	servers_roll_back(s->servers, prepared);
}

static void commit(struct subsystems *s, void *prepared)
{
	textbuf_clear(overrides_discarded(s->overrides));
	servers_begin_batch(s->servers);
	servers_commit(s->servers, s->process->generation, prepared);
}

/* Overrides may name the servers that other subsystems have just added. */
static void publish(struct subsystems *s)
{
	overrides_apply_all(s->overrides);
	servers_end_batch(s->servers);
}

SUBSYSTEM_FREE(servers);
const struct subsystem servers_subsystem = {.open = open_servers,
	.is_early = true,
	.tick = tick,
	.prepare = prepare,
	.abort = roll_back,
	.commit = commit,
	.reloaded = publish,
	.commands = show_commands,
	.free = free_servers};

SUBSYSTEM_OPEN(overrides, s->process, s->load, s->servers, s->cluster);
SUBSYSTEM_HOOK(tick_overrides, overrides_tick, overrides);
SUBSYSTEM_FREE(overrides);
const struct subsystem overrides_subsystem = {.open = open_overrides,
	.tick = tick_overrides,
	.commands = server_commands,
	.free = free_overrides};
