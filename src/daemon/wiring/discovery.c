/* Connects Docker discovery. */
#include "control/routing/discovery/discovery.h"
#include "control/admin/commands/commands.h"
#include "control/lifecycle/reload.h"
#include "daemon/wiring/subsystem.h"

static void on_reloaded(void *discovery, char *const *errors, size_t n_errors)
{
	(void)errors; /* already logged */
	discovery_reload_done(discovery, n_errors == 0);
}

static void request_reload(void *arg)
{
	static struct reload_waiter waiter; /* discovery has one request at a time */
	const struct subsystems *s = arg;

	waiter = (struct reload_waiter){.done = on_reloaded, .arg = s->discovery};
	reload_discovered(s->reload, &waiter);
}

static bool open_discovery(struct subsystems *s)
{
	s->discovery = discovery_new(&(struct discovery_deps){.base = s->base,
					     .store = s->store,
					     .request_reload = request_reload,
					     .arg = s},
		s->process->config, s->saved);
	return s->discovery != NULL;
}

static void configure(struct subsystems *s)
{
	discovery_configure(s->discovery, s->process->config);
}

/* A starting node asks for its containers' addresses before it accepts clients. */
static void start(struct subsystems *s)
{
	if (!s->setup.handoff && s->process->config->discovery.is_unconfirmed)
		configure(s);
}

static void save(const struct subsystems *s, json_t *state)
{
	discovery_save(s->discovery, state);
}

static void report(const struct subsystems *s, struct problems *list)
{
	discovery_report_problems(s->discovery, s->servers, list);
}

SUBSYSTEM_FREE(discovery);
const struct subsystem discovery_subsystem = {.open = open_discovery,
	.start = start,
	.save = save,
	.serve = configure,
	.reloaded = configure,
	.problems = report,
	.commands = discovery_commands,
	.free = free_discovery};
