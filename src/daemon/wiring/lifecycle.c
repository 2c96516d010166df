/* Connects reload, hot upgrade and graceful stop. */
#include "control/admin/commands/commands.h"
#include "control/lifecycle/handoff_channel.h"
#include "control/lifecycle/handoff_state.h"
#include "control/lifecycle/reload.h"
#include "control/lifecycle/stop.h"
#include "control/lifecycle/upgrade.h"
#include "control/monitoring/problem_sources/sources.h"
#include "control/routing/announcements/announcements.h"
#include "daemon/wiring/subsystem.h"

#define HANDOFF_DEPS(s)                                                                            \
	(&(struct handoff_deps){(s)->process, (s)->load, (s)->workers, (s)->servers, (s)->sampler, \
		(s)->auto_bans, (s)->saved})

static bool restore(struct subsystems *s)
{
	const struct handoff_channel *from = s->setup.handoff;

	if (from && from->announcements_n > 0)
		announcements_restore(
			s->announcements, span_of(from->announcements, from->announcements_n));
	if (s->saved)
		handoff_restore(HANDOFF_DEPS(s));
	return true;
}

static void save(const struct subsystems *s, json_t *state)
{
	handoff_save(HANDOFF_DEPS(s), state);
}

static void join(struct subsystems *s)
{
	handoff_update_counters(HANDOFF_DEPS(s));
}

const struct subsystem handoff_subsystem = {.open = restore, .save = save, .join = join};

SUBSYSTEM_OPEN(reload, s->base, s->process, s->load, s->snapshots, s->event_log, s->workers,
	s->resolver, s->sockets, s->certificates, s->acme, s->access_log, s->discovery,
	subsystems_reconfigure, s);
SUBSYSTEM_HOOK(tick_reload, reload_tick, reload);

PROBLEM_KIND(reload_refused, PROBLEM_WARNING,
	"The last reload failed, so the node still runs the old configuration.",
	"Correct the file, and reload.");

static void report_reload(const struct subsystems *s, struct problems *list)
{
	if (reload_refusal(s->reload))
		problems_add(list, &problem_reload_refused, NULL,
			"the last reload was refused, so the previous configuration is in use: %s",
			reload_refusal(s->reload));
	problems_of_config_warnings(s, list);
}

SUBSYSTEM_FREE(reload);
const struct subsystem reload_subsystem = {.open = open_reload,
	.tick = tick_reload,
	.problems = report_reload,
	.commands = reload_commands,
	.free = free_reload};

SUBSYSTEM_OPEN(upgrade, s->base, s->writable_process, s->event_log, s->workers, s->store,
	s->cluster, s->announcements, s->state, s->acme, s->mirror, s->vip, s->setup.program,
	subsystems_save, subsystems_each_socket, subsystems_hand_over, s);

PROBLEM_KIND(upgrade_failed, PROBLEM_WARNING,
	"The last upgrade failed, so the node still runs the old binary.",
	"Remove the reported cause, and upgrade again.");

static void report_upgrade(const struct subsystems *s, struct problems *list)
{
	if (upgrade_failure(s->upgrade))
		problems_add(list, &problem_upgrade_failed, NULL,
			"the last upgrade failed, so the previous program still runs: %s",
			upgrade_failure(s->upgrade));
}

SUBSYSTEM_FREE(upgrade);
const struct subsystem upgrade_subsystem = {.open = open_upgrade,
	.problems = report_upgrade,
	.commands = upgrade_commands,
	.free = free_upgrade};

SUBSYSTEM_OPEN(stop, s->base, s->writable_process, s->load, s->event_log, s->workers, s->sockets,
	s->cluster, s->discovery, s->vip, s->anycast, s->upgrade, s->servers);

static void tick_stop(struct subsystems *s)
{
	stop_tick(s->stop, mono_now());
}

static void drain(struct subsystems *s, sockets_is_taken *is_taken, const void *taken)
{
	s->was_replaced = true;
	stop_hand_over(s->stop, is_taken, taken);
}

SUBSYSTEM_FREE(stop);
const struct subsystem stop_subsystem = {
	.open = open_stop, .tick = tick_stop, .hand_over = drain, .free = free_stop};
