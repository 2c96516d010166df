/* Connects the shared configurations. */
#include "control/lifecycle/shared_config/shared_config.h"
#include "control/core/metrics_writer.h"
#include "daemon/wiring/subsystem.h"

/* A member without `shared` takes part too, because an apply can run on any node. */
static bool open_shared_config(struct subsystems *s)
{
	if (!s->process->config->cluster.name)
		return true;
	s->shared_config = shared_config_new(&(struct shared_config_deps){s->base, s->process,
		s->event_log, s->store, s->servers, s->cluster, s->overrides, s->failures,
		s->certificates, s->reload, s->vip, s->member_servers, s->discovery, s->sockets,
		s->load, s->setup.why_no_mirror, s->setup.mirror_needs_restart});
	return s->shared_config != NULL;
}

SUBSYSTEM_HOOK(tick, shared_config_schedule, shared_config);
SUBSYSTEM_HOOK(reloaded, shared_config_configure, shared_config);
SUBSYSTEM_PROBLEMS(report_problems, shared_report_problems, shared_config);

static void write_metrics(struct metrics_writer *w)
{
	shared_write_metrics(w->deps->shared_config, w);
}

SUBSYSTEM_FREE(shared_config);
const struct subsystem shared_config_subsystem = {
	.open = open_shared_config,
	.tick = tick,
	.reloaded = reloaded,
	.problems = report_problems,
	.commands = shared_config_commands,
	.metrics = write_metrics,
	.free = free_shared_config,
};
