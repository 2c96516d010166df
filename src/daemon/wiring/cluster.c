/* Connects the cluster and the file of its items. */
#include "control/cluster/cluster.h"
#include "control/admin/commands/commands.h"
#include "control/cluster/config_agreement.h"
#include "control/cluster/identity.h"
#include "control/core/notifier.h"
#include "control/core/storage/storage.h"
#include "control/core/workers/workers.h"
#include "control/lifecycle/handoff_channel.h"
#include "control/lifecycle/handoff_state.h"
#include "control/lifecycle/state/state.h"
#include "control/monitoring/problem_sources/sources.h"
#include "control/monitoring/stats/metrics.h"
#include "daemon/wiring/subsystem.h"
#include "paths/paths.h"

#include <string.h>

static bool open_cluster(struct subsystems *s)
{
	s->cluster = cluster_new(&(struct cluster_setup){.base = s->base,
		.config = s->process->config,
		.store = s->store,
		.ports = *s->setup.ports,
		.events = s->event_log,
		.notifier = s->notifier,
		.on_connection = workers_adopt_member,
		.arg = s->workers});
	*s->setup.ports = CLUSTER_PORTS_NONE;
	if (s->cluster) /* the election reads this node's digest when it opens */
		cluster_set_config(s->cluster, s->process->config);
	return s->cluster != NULL;
}

/* In a hot upgrade, this process is silent until it joins. */
static void start(struct subsystems *s)
{
	if (!s->setup.handoff)
		cluster_start(s->cluster);
}

static void join(struct subsystems *s)
{
	handoff_restore_cluster(s->cluster, s->vip,
		span_of(s->setup.handoff->membership, s->setup.handoff->membership_n));
}

static void reloaded(struct subsystems *s)
{
	const struct config_cluster *conf = &s->process->config->cluster;

	notifier_configure(s->notifier, conf->notify, conf->notify_command);
	cluster_set_config(s->cluster, s->process->config);
	dns_peers_apply(s, true); /* also gives the election the new digests */
	cluster_identity_configure(s->cluster, conf);
	cluster_read_files(s->cluster, NULL);
}

static int each_socket(const struct subsystems *s, sockets_give *give, void *arg)
{
	return cluster_each_socket(s->cluster, give, arg);
}

SUBSYSTEM_FREE(cluster);
const struct subsystem cluster_subsystem = {.open = open_cluster,
	.is_early = true,
	.start = start,
	.reloaded = reloaded,
	.problems = problems_of_cluster,
	.commands = cluster_commands,
	.metrics = metrics_write_cluster,
	.each_socket = each_socket,
	.join = join,
	.free = free_cluster};

static bool open_state(struct subsystems *s)
{
	s->state = state_open(&(struct state_deps){
		s->base, s->process, s->store, s->servers, s->cluster, s->overrides, s->bans});
	if (s->state)
		state_load(s->state);
	return s->state != NULL;
}

SUBSYSTEM_HOOK(tick_state, state_tick, state);
SUBSYSTEM_HOOK(stop_state, state_stop, state);
SUBSYSTEM_HOOK(free_state, state_close, state);

PROBLEM_KIND(state_unwritable, PROBLEM_WARNING, "`state_dir` cannot be written.",
	"Check its owner and free space.");

static void report_state(const struct subsystems *s, struct problems *list)
{
	const char *dir = s->process->config->state_dir;
	int error = storage_state_dir_error(s->storage);

	if (!error)
		error = state_error(s->state);
	if (error)
		problems_add(list, &problem_state_unwritable, NULL,
			"cannot write to state_dir %s, so runtime state will not survive a "
			"restart: %s%s",
			dir, strerror(error), paths_write_hint(error));
}

const struct subsystem state_subsystem = {.open = open_state,
	.tick = tick_state,
	.problems = report_state,
	.stop = stop_state,
	.free = free_state};
