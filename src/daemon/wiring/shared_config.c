#include "control/core/subsystem.h"

#include "control/core/metrics_writer.h"
#include "control/lifecycle/shared_config/internal.h"

/* A member without `shared` takes part too, because an apply can run on any node. */
static bool open_shared_config(struct subsystems *s)
{
	if (!s->process->config->cluster.name)
		return true;
	s->shared_config = shared_config_new(&(struct shared_config_deps){s->base, s->process,
		s->event_log, s->store, s->servers, s->cluster, s->overrides, s->failures,
		s->certificates, s->reload, s->vip});
	return s->shared_config != NULL;
}

SUBSYSTEM_HOOK(tick, shared_config_schedule, shared_config);
SUBSYSTEM_HOOK(reloaded, shared_config_configure, shared_config);
SUBSYSTEM_PROBLEMS(report_problems, shared_report_problems, shared_config);

static void write_metrics(struct metrics_writer *w)
{
	shared_write_metrics(w->deps->shared_config, w);
}

struct shared_config *shared_config_of(struct command *cmd)
{
	if (!cmd->deps->shared_config)
		command_error(cmd,
			"A shared configuration needs a cluster; run \"aegisctl cluster init\".");
	return cmd->deps->shared_config;
}

static void run_show(struct command *cmd)
{
	shared_show(cmd->deps->shared_config, cmd);
}

static const struct command_def commands[] = {
	{.name = "show shared",
		.usage = " [<name>]",
		.run = run_show,
		.help = "list the shared configurations' revisions, and the one on each node",
		.flags = COMMAND_JSON},
	{.name = "shared head",
		.usage = " [<name>]",
		.run = shared_run_head,
		.help = "for aegisctl apply: describe the next revision",
		.level = LEVEL_ADMIN},
	{.name = "shared get",
		.usage = " <name> [<revision>]",
		.run = shared_run_get,
		.help = "for aegisctl apply: print a revision in base64",
		.level = LEVEL_ADMIN},
	{.name = "shared put",
		.usage = " <id> <offset> <base64>",
		.run = shared_run_put,
		.help = "for aegisctl apply: upload a part of a revision",
		.level = LEVEL_ADMIN},
	{.name = "shared start",
		.usage = " <id> [dry-run] [<key>]",
		.run = shared_run_start,
		.help = "for aegisctl apply: propose the uploaded revision",
		.level = LEVEL_ADMIN},
	{.name = "shared wait",
		.usage = " <id> [<permit>]",
		.run = shared_run_wait,
		.help = "for aegisctl apply: pass a permit, and wait for progress",
		.level = LEVEL_ADMIN},
	{0},
};

SUBSYSTEM_FREE(shared_config);
const struct subsystem shared_config_subsystem = {
	.open = open_shared_config,
	.tick = tick,
	.reloaded = reloaded,
	.problems = report_problems,
	.commands = commands,
	.metrics = write_metrics,
	.free = free_shared_config,
};
