/* Connects the event log, the notify program and the store. */
#include "control/admin/commands/commands.h"
#include "control/core/event_log.h"
#include "control/core/notifier.h"
#include "control/core/store/store.h"
#include "daemon/wiring/subsystem.h"

enum {
	EVENTS_KEPT = 512,
	/* Time to flush cluster.notify events at exit. A restart waits for this; a process
	 * replaced by an upgrade delays nothing unless it is stopped too. */
	NOTIFY_FLUSH_MS = 5000,
	NOTIFY_FLUSH_REPLACED_MS = 30000,
};

/* Every cluster has a notifier, because a reload may add a notify program. */
static bool open_notifier(struct subsystems *s)
{
	const struct config_cluster *conf = &s->process->config->cluster;

	if (conf->name)
		s->notifier =
			notifier_new(s->base, conf->notify, s->process->config->node, conf->name);
	notifier_configure(s->notifier, conf->notify, conf->notify_command);
	return s->notifier || !conf->name;
}

static void free_notifier(struct subsystems *s)
{
	notifier_finish(s->notifier, s->was_replaced ? NOTIFY_FLUSH_REPLACED_MS : NOTIFY_FLUSH_MS);
	notifier_free(s->notifier);
}

const struct subsystem notifier_subsystem = {
	.open = open_notifier, .is_early = true, .free = free_notifier};

static bool open_event_log(struct subsystems *s)
{
	s->event_log = event_log_new(EVENTS_KEPT);
	if (s->event_log)
		event_log_add(s->event_log, "started");
	return s->event_log != NULL;
}

SUBSYSTEM_FREE(event_log);
const struct subsystem event_log_subsystem = {.open = open_event_log,
	.is_early = true,
	.commands = events_commands,
	.free = free_event_log};

static bool open_store(struct subsystems *s)
{
	s->store = store_new(s->base, s->process->config->state_dir);
	return s->store != NULL;
}

SUBSYSTEM_FREE(store);
const struct subsystem store_subsystem = {.open = open_store, .is_early = true, .free = free_store};
