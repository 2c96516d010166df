/* Forwards server changes to the subsystems above the server table. */
#include "daemon/control_internal.h"

#include "control/core/notifier.h"
#include "control/health/checks.h"
#include "control/lifecycle/stop.h"
#include "control/services/services.h"
#include "control/stats/sampler.h"

static void on_server_created(void *arg, const struct server *s)
{
	struct control *c = arg;

	sampler_server_created(c->sampler, s);
}

static void on_server_deleted(void *arg, const struct server *s)
{
	struct control *c = arg;

	sampler_server_deleted(c->sampler, s);
}

static void on_server_added(void *arg, struct server *s)
{
	struct control *c = arg;

	checks_server_added(c->checks, s);
	shared_health_added(c->shared_health, s);
}

static void on_server_removed(void *arg, struct server *s)
{
	struct control *c = arg;

	checks_server_removed(c->checks, s);
	shared_health_removed(c->shared_health, s);
}

static void on_server_observed(void *arg, struct server *s)
{
	struct control *c = arg;

	shared_health_observed(c->shared_health, s);
	if (s->initial.host.lookup && !check_statuses[s->last_check.status].ok)
		resolver_refresh(c->resolver, s->initial.host.lookup);
}

static void on_server_recheck(void *arg, struct server *s)
{
	struct control *c = arg;

	checks_server_changed(c->checks, s);
}

static void on_server_close(void *arg, uint32_t server, enum servers_close what)
{
	struct control *c = arg;
	struct worker_command command = {
		.kind = what == CLOSE_ALL ? WORKER_CLOSE_SERVER : WORKER_REDISPATCH,
		.server = server,
		.reason = END_SERVER_SHUTDOWN,
	};

	workers_broadcast(&c->workers, &command);
}

static void on_server_state(void *arg, struct server *s, const char *state, const char *cause)
{
	struct control *c = arg;
	const struct notifier_var vars[] = {
		{"BACKEND", s->backend->conf->name},
		{"SERVER", s->name},
		{"STATE", state},
		{"CAUSE", cause},
		{0},
	};

	if (!c->stop || !stop_has_handed_over(c->stop)) /* otherwise the new process notifies */
		notifier_add(c->notifier, "server", vars);
}

static void on_servers_published(void *arg)
{
	struct control *c = arg;

	workers_wake_all(&c->workers);
	services_refresh(c->services);
}

void control_watch_servers(struct control *c)
{
	struct servers_hooks hooks = {
		.created = on_server_created,
		.deleted = on_server_deleted,
		.added = on_server_added,
		.removed = on_server_removed,
		.close = on_server_close,
		.recheck = on_server_recheck,
		.state = on_server_state,
		.observed = on_server_observed,
		.published = on_servers_published,
		.arg = c,
	};

	servers_set_hooks(c->servers, &hooks);
}
