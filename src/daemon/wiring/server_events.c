/* Forwards server changes to the subsystems above the server table. */
#include "control/backends/dns/verify.h"
#include "control/backends/health/checks.h"
#include "control/backends/health/readiness.h"
#include "control/backends/health/shared_health.h"
#include "control/backends/outliers/outliers.h"
#include "control/core/notifier.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/sampler.h"
#include "control/routing/announcements/announcements.h"
#include "daemon/wiring/subsystem.h"

static void on_server_created(void *arg, const struct server *s)
{
	const struct subsystems *all = arg;

	sampler_server_created(all->sampler, s);
}

static void on_server_deleted(void *arg, const struct server *s)
{
	const struct subsystems *all = arg;

	sampler_server_deleted(all->sampler, s);
	outliers_server_deleted(all->outliers, s);
	dns_verify_server_deleted(all->resolver, s);
}

static void on_server_added(void *arg, struct server *s)
{
	const struct subsystems *all = arg;

	checks_server_added(all->checks, s);
	shared_health_added(all->shared_health, s);
}

static void on_all_servers_added(void *arg)
{
	const struct subsystems *all = arg;

	shared_health_all_added(all->shared_health);
}

static void on_server_removed(void *arg, struct server *s)
{
	const struct subsystems *all = arg;

	checks_server_removed(s);
	readiness_server_removed(s);
	shared_health_removed(all->shared_health, s);
}

static void on_server_observed(void *arg, struct server *s)
{
	const struct subsystems *all = arg;

	shared_health_observed(all->shared_health, s);
	checks_hasten_skipped(s);
	if (s->initial.host.lookup && !check_statuses[s->last_check.status].ok)
		resolver_refresh(all->resolver, s->initial.host.lookup);
	if (s->initial.host.lookup && !s->unresolved &&
		check_failed_to_connect(s->last_check.status))
		resolver_connect_failed(all->resolver, s->initial.host.lookup, &s->addr);
}

static void on_server_recheck(void *arg, struct server *s)
{
	(void)arg;
	checks_server_changed(s);
	readiness_cancel(s);
}

static void on_server_close(void *arg, uint32_t server, enum servers_close what)
{
	static const enum worker_command_kind kinds[] = {[CLOSE_IDLE] = WORKER_CLOSE_IDLE,
		[CLOSE_UNANSWERED] = WORKER_REDISPATCH,
		[CLOSE_TRIED] = WORKER_CLOSE_SERVER,
		[CLOSE_ALL] = WORKER_CLOSE_SERVER};
	const struct subsystems *all = arg;
	const struct server *s = servers_by_id(all->servers, server);
	struct worker_command command = {
		.kind = kinds[what],
		.server = server,
		.reason = END_SERVER_SHUTDOWN,
	};

	if (what == CLOSE_TRIED && !s)
		return;
	if (what == CLOSE_TRIED)
		command.since = s->tried_since;
	workers_broadcast(all->workers, &command);
}

static void on_server_state(void *arg, struct server *s, const char *state, const char *cause)
{
	const struct subsystems *all = arg;
	const struct notifier_var vars[] = {
		{"BACKEND", s->backend->conf->name},
		{"SERVER", s->name},
		{"STATE", state},
		{"CAUSE", cause},
		{0},
	};

	if (!all->was_replaced) /* otherwise the new process notifies */
		notifier_add(all->notifier, "server", vars);
}

static void on_servers_published(void *arg)
{
	const struct subsystems *all = arg;

	workers_wake_all(all->workers);
	announcements_refresh(all->announcements);
	readiness_refresh(all->readiness);
}

static uint64_t count_responses(void *arg, const struct backend *b)
{
	const struct subsystems *all = arg;
	uint64_t n = 0;

	for (size_t k = 0; k < 4; k++) { /* 1xx to 4xx */
		size_t offset = offsetof(struct counters_server, answers) + k * sizeof(counter_t);

		n += sampler_count_deleted(all->sampler, b->index, offset);
		for (size_t i = 0; i < b->n_servers; i++)
			n += sampler_count_server(all->sampler, b->servers[i]->id, offset);
	}
	return n;
}

static bool watch_servers(struct subsystems *all)
{
	struct servers_hooks hooks = {
		.created = on_server_created,
		.deleted = on_server_deleted,
		.added = on_server_added,
		.removed = on_server_removed,
		.all_added = on_all_servers_added,
		.close = on_server_close,
		.recheck = on_server_recheck,
		.state = on_server_state,
		.observed = on_server_observed,
		.published = on_servers_published,
		.responses = count_responses,
		.arg = all,
	};

	servers_set_hooks(all->servers, &hooks);
	return true;
}

static void stop_watching(struct subsystems *all)
{
	if (all->servers)
		servers_set_hooks(all->servers, &(struct servers_hooks){0});
}

const struct subsystem server_events_subsystem = {.open = watch_servers, .stop = stop_watching};
