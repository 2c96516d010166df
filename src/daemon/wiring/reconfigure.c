/* Applies a new configuration to every subsystem: prepare all that can fail, then commit or roll back. */
#include "daemon/wiring/subsystem.h"
#include "log/log.h"
#include "runtime/load_counters.h"

#include <stdio.h>

enum { RETIRE_MS = 1500 }; /* how long a removed address waits for handshakes in progress */

/* --- the listening sockets, which the daemon owns --- */

static void *prepare_sockets(struct subsystems *s, struct generation *next)
{
	return sockets_prepare(s->sockets, next, s->why, sizeof(s->why)) ? next : NULL;
}

static void abort_sockets(struct subsystems *s, void *prepared)
{
	(void)prepared;
	sockets_roll_back(s->sockets);
}

static void commit_sockets(struct subsystems *s)
{
	sockets_commit(s->sockets, s->process->generation, RETIRE_MS);
}

static int each_socket(const struct subsystems *s, sockets_give *give, void *arg)
{
	return sockets_each(s->sockets, give, arg);
}

const struct subsystem sockets_subsystem = {.prepare = prepare_sockets,
	.abort = abort_sockets,
	.reloaded = commit_sockets,
	.each_socket = each_socket};

/* --- the reload --- */

static struct generation *new_generation(struct subsystems *s, struct config *config)
{
	if (s->process->generations->n_alive < GENERATIONS_MAX - 1)
		return generation_new(s->process->generations, config, s->why, sizeof(s->why));
	snprintf(s->why, sizeof(s->why),
		"%u earlier configurations are still in use by connections of removed "
		"listeners or routes: close them (see \"show sess\") or wait; "
		"an unanswered request also keeps its configuration",
		s->process->generations->n_alive);
	return NULL;
}

bool subsystems_reconfigure(
	void *subsystems, struct config *config, bool is_check, char *why, size_t why_size)
{
	struct subsystems *s = subsystems;
	struct generation *next = new_generation(s, config);
	void *prepared[SUBSYSTEM_ROWS] = {0};
	struct log_next *log = NULL;

	if (next)
		snprintf(s->why, sizeof(s->why), "out of memory");
	if (next && load_prepare(s->load, next) && subsystems_prepare(s, next, prepared))
		log = log_prepare(&config->log, s->why, sizeof(s->why));
	if (!log || is_check || !sockets_listen(s->sockets, s->why, sizeof(s->why))) {
		snprintf(why, why_size, "%s", s->why);
		log_roll_back(log);
		subsystems_abort(s, prepared);
		generation_free(next);
		load_sweep(s->load, s->process->generations);
		return log && is_check;
	}
	log_commit(log);
	next->owned = config;
	s->writable_process->generation = next;
	s->writable_process->config = config;
	subsystems_commit(s, prepared);
	subsystems_run(s, SUBSYSTEM_CONFIGURE);
	subsystems_run(s, SUBSYSTEM_RELOADED);
	return true;
}
