/* Runs the hooks of the subsystems in the order of their list. */
#include "daemon/wiring/subsystem.h"

#include "control/core/metrics_writer.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

#define ROW(name) {&name##_subsystem, offsetof(struct subsystems, name)},

static const struct row {
	const struct subsystem *hooks;
	size_t offset;
} rows[] = {SUBSYSTEMS(ROW)};

/* Returns no hooks for a closed subsystem. */
static const struct subsystem *hooks_of(const struct subsystems *s, size_t i)
{
	static const struct subsystem none;
	void *member;

	memcpy(&member, (const char *)s + rows[i].offset, sizeof(member));
	return member || !rows[i].hooks->free ? rows[i].hooks : &none;
}

bool subsystems_open(struct subsystems *s, bool early)
{
	for (const struct row *r = rows; r < rows + SUBSYSTEM_ROWS; r++) {
		snprintf(s->why, sizeof(s->why), "out of memory");
		if (r->hooks->open && r->hooks->is_early == early && !r->hooks->open(s))
			return false;
	}
	return true;
}

void subsystems_run(struct subsystems *s, enum subsystem_round round)
{
	for (size_t i = 0; i < SUBSYSTEM_ROWS; i++) {
		const struct subsystem *h = hooks_of(s, i);
		void (*const hooks[])(struct subsystems *) = {[SUBSYSTEM_START] = h->start,
			[SUBSYSTEM_SERVE] = h->serve,
			[SUBSYSTEM_TICK] = h->tick,
			[SUBSYSTEM_CONFIGURE] = h->configure,
			[SUBSYSTEM_RELOADED] = h->reloaded,
			[SUBSYSTEM_JOIN] = h->join};

		if (hooks[round])
			hooks[round](s);
	}
}

bool subsystems_prepare(struct subsystems *s, struct generation *next, void **prepared)
{
	for (size_t i = 0; i < SUBSYSTEM_ROWS; i++) {
		snprintf(s->why, sizeof(s->why), "out of memory");
		if (hooks_of(s, i)->prepare && !(prepared[i] = rows[i].hooks->prepare(s, next)))
			return false;
	}
	return true;
}

void subsystems_abort(struct subsystems *s, void **prepared)
{
	for (size_t i = SUBSYSTEM_ROWS; i-- > 0;)
		if (prepared[i] && rows[i].hooks->abort)
			rows[i].hooks->abort(s, prepared[i]);
}

void subsystems_commit(struct subsystems *s, void **prepared)
{
	for (size_t i = 0; i < SUBSYSTEM_ROWS; i++)
		if (hooks_of(s, i)->commit)
			rows[i].hooks->commit(s, prepared[i]);
}

void subsystems_save(void *subsystems, json_t *state)
{
	struct subsystems *s = subsystems;

	for (size_t i = 0; i < SUBSYSTEM_ROWS; i++)
		if (hooks_of(s, i)->save)
			rows[i].hooks->save(s, state);
}

int subsystems_each_socket(void *subsystems, sockets_give *give, void *arg)
{
	struct subsystems *s = subsystems;
	int result = 0;

	for (size_t i = 0; result == 0 && i < SUBSYSTEM_ROWS; i++)
		if (hooks_of(s, i)->each_socket)
			result = rows[i].hooks->each_socket(s, give, arg);
	return result;
}

void subsystems_hand_over(void *subsystems, sockets_is_taken *is_taken, const void *taken)
{
	struct subsystems *s = subsystems;

	for (size_t i = 0; i < SUBSYSTEM_ROWS; i++)
		if (hooks_of(s, i)->hand_over)
			rows[i].hooks->hand_over(s, is_taken, taken);
}

void subsystems_free(struct subsystems *s)
{
	for (size_t i = SUBSYSTEM_ROWS; i-- > 0;)
		if (hooks_of(s, i)->stop)
			rows[i].hooks->stop(s);
	for (size_t i = SUBSYSTEM_ROWS; i-- > 0;)
		if (hooks_of(s, i)->free) {
			rows[i].hooks->free(s);
			memset((char *)s + rows[i].offset, 0, sizeof(void *));
		}
}

/* --- output --- */

void subsystems_problems(void *subsystems, struct problems *list)
{
	const struct subsystems *s = subsystems;

	list->node = s->process->config->node;
	for (size_t i = 0; i < SUBSYSTEM_ROWS; i++)
		if (hooks_of(s, i)->problems)
			rows[i].hooks->problems(s, list);
}

static void write_metrics(struct metrics_writer *w, size_t row)
{
	if (hooks_of(w->deps, row)->metrics)
		rows[row].hooks->metrics(w);
}

void subsystems_init(struct subsystems *s)
{
	for (size_t i = 0, n = 0; i < SUBSYSTEM_ROWS; i++)
		if (rows[i].hooks->commands)
			s->commands[n++] = rows[i].hooks->commands;
	s->write_metrics = write_metrics;
}
