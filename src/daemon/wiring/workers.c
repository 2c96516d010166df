/* Connects the workers' handles and queries. */
#include "control/core/workers/workers.h"
#include "control/admin/commands/commands.h"
#include "control/core/workers/query.h"
#include "control/monitoring/stats/metrics.h"
#include "daemon/wiring/subsystem.h"

#include <stdlib.h>

static bool open_workers(struct subsystems *s)
{
	s->workers = malloc(sizeof(*s->workers));
	if (s->workers)
		*s->workers = (struct workers){.process = s->process,
			.events = s->event_log,
			.handles = s->setup.workers,
			.count = s->setup.n_workers};
	return s->workers != NULL;
}

static void free_workers(struct subsystems *s)
{
	workers_release(s->workers);
	free(s->workers);
}

PROBLEM_KIND(accept_paused, PROBLEM_CRITICAL, "The connection or file descriptor limit is reached.",
	"Raise the limit that the problem names.", .affects = "*");
PROBLEM_KIND(worker_stalled, PROBLEM_CRITICAL, "A worker thread has made no progress for 4 s.",
	"Restart aegislb.", .affects = "*");
PROBLEM_KIND(stopping, PROBLEM_WARNING, "The node is stopping.", "Wait until it has stopped.");
PROBLEM_KIND(
	redis_down, PROBLEM_WARNING, "Redis is unavailable.", "Start it, or check its address.");

static void report_workers(const struct subsystems *s, struct problems *list)
{
	if (s->workers->paused > 0)
		problems_add(list, &problem_accept_paused, NULL, "accepting paused: %s",
			s->workers->why_paused);
	for (size_t i = 0; i < s->workers->count; i++)
		if (s->workers->handles[i].watchdog.stuck)
			problems_add(list, &problem_worker_stalled, NULL,
				"worker %zu has stalled, and its connections are blocked: restart "
				"aegislb",
				i);
	if (s->process->phase != PROCESS_SERVING)
		problems_add(list, &problem_stopping, NULL, "stopping: no new connections");
	if (s->workers->redis_error)
		problems_add(list, &problem_redis_down, "redis", "%s", s->workers->redis_error);
}

const struct subsystem workers_subsystem = {.open = open_workers,
	.is_early = true,
	.problems = report_workers,
	.metrics = metrics_write_process,
	.free = free_workers};

SUBSYSTEM_OPEN(worker_queries, s->base, s->workers);
SUBSYSTEM_FREE(worker_queries);
const struct subsystem worker_queries_subsystem = {
	.open = open_worker_queries, .commands = sessions_commands, .free = free_worker_queries};
