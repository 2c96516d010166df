/* Lets a command wait for the rollout. */
#include "control/lifecycle/shared_config/internal.h"

#include <stdlib.h>

struct waiter {
	struct list link;
	struct shared_config *sc; /* NULL once it has been freed */
	struct command *cmd;
	const struct command_wait *how;
	struct mono deadline;
	bool has_replied;
};

static bool look_again(struct command *cmd)
{
	struct waiter *w = cmd->state;

	if (cmd->is_abandoned(cmd))
		return false;
	w->has_replied = w->how->look(w->sc, cmd, mono_reached(mono_now(), w->deadline));
	cmd->waiting = !w->has_replied;
	return !w->has_replied;
}

static void waiter_free(void *state)
{
	struct waiter *w = state;

	if (w->sc && !w->has_replied && w->how->gone)
		w->how->gone(w->sc, w->cmd);
	list_del(&w->link);
	free(w);
}

void shared_config_wait(
	struct shared_config *sc, struct command *cmd, const struct command_wait *how)
{
	struct waiter *w = malloc(sizeof(*w));

	if (!w)
		return command_error(cmd, "Out of memory.");
	*w = (struct waiter){.sc = sc,
		.cmd = cmd,
		.how = how,
		.deadline = mono_add_ms(mono_now(), how->timeout_ms)};
	list_add_tail(&sc->waiting, &w->link);
	cmd->state = w;
	cmd->state_free = waiter_free;
	cmd->more = look_again;
	cmd->waiting = true;
	sc->is_in_use = true;
	shared_config_schedule(sc);
}

void shared_config_resume_commands(struct shared_config *sc)
{
	list_for_each (it, &sc->waiting)
		command_resume(container_of(it, struct waiter, link)->cmd);
}

void shared_config_detach_commands(struct shared_config *sc)
{
	list_for_each_safe (it, &sc->waiting) {
		container_of(it, struct waiter, link)->sc = NULL;
		list_del(it);
	}
}
