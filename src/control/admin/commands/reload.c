/* `reload`: responds once the configuration is applied or rejected. */
#include "control/admin/commands/commands.h"

#include "control/backends/servers/overrides.h"
#include "control/core/store/store.h"
#include "control/lifecycle/reload.h"
#include "control/lifecycle/state/state.h"
#include "revision/sources.h"
#include "wording/replies.h"

#include <stdlib.h>

enum { WARNINGS_MAX = 50 };

struct reload_state {
	struct reload_waiter waiter;
	struct store_waiter kept;
	struct command *cmd;
	struct textbuf lines;
	bool refused;
};

static void on_saved(void *arg)
{
	struct reload_state *s = arg;

	command_resume(s->cmd);
}

static void begin_line(struct reload_state *s)
{
	if (s->lines.len > 0)
		textbuf_char(&s->lines, '\n');
}

/* A client without severity output would take any response for an error. */
static bool can_warn(const struct reload_state *s)
{
	return s->cmd->session->severity != SEVERITY_NONE;
}

static void on_warnings(void *arg, char *const *warnings, size_t n_warnings)
{
	struct reload_state *s = arg;

	if (!can_warn(s))
		return;
	for (size_t i = 0; i < n_warnings && i < WARNINGS_MAX; i++) {
		if (text_ends(warnings[i], SOURCES_CHANGED_TEXT))
			continue; /* aegisctl compares those files itself, and prints this warning */
		begin_line(s);
		textbuf_fmt(&s->lines, REPLY_WARNING "%s", warnings[i]);
	}
	if (n_warnings > WARNINGS_MAX)
		textbuf_fmt(&s->lines, "\n" REPLY_WARNING "%zu more are in the log",
			n_warnings - WARNINGS_MAX);
}

/* A reload may discard overrides, so the reply waits until the state is saved. */
static void on_done(void *arg, char *const *errors, size_t n_errors)
{
	struct reload_state *s = arg;
	const struct textbuf *discarded = overrides_discarded(s->cmd->deps->overrides);

	for (size_t i = 0; i < n_errors; i++)
		textbuf_fmt(&s->lines, "%s%s", i > 0 ? "\n" : "", errors[i]);
	s->refused = n_errors > 0;
	if (!s->refused && can_warn(s) && discarded->len > 0) {
		begin_line(s);
		textbuf_span(&s->lines, span_of(discarded->buf, discarded->len));
	}
	if (!s->refused)
		state_save(s->cmd->deps->state);
	if (!store_wait(s->cmd->deps->store, &s->kept))
		command_resume(s->cmd);
}

static bool respond(struct command *cmd)
{
	struct reload_state *s = cmd->state;

	if (s->refused || s->lines.len > 0)
		command_reply(cmd, s->refused ? SEVERITY_ERROR : SEVERITY_WARNING, "%.*s",
			(int)s->lines.len, s->lines.buf);
	return false;
}

static void state_free(void *state)
{
	struct reload_state *s = state;

	reload_cancel_wait(&s->waiter);
	store_cancel(&s->kept);
	textbuf_release(&s->lines);
	free(s);
}

static void run_reload(struct command *cmd)
{
	struct reload_state *s = calloc(1, sizeof(*s));

	if (!s)
		return command_error(cmd, "Out of memory.");
	s->cmd = cmd;
	s->waiter = (struct reload_waiter){.done = on_done, .warn = on_warnings, .arg = s};
	list_init(&s->waiter.waits);
	s->kept = (struct store_waiter){.cb = on_saved, .arg = s};
	cmd->state = s;
	cmd->state_free = state_free;
	cmd->more = respond;
	cmd->waiting = true;
	reload_request(cmd->deps->reload, cmd->by, &s->waiter);
}

const struct command_def reload_commands[] = {
	{.name = "reload",
		.run = run_reload,
		.help = "reload the configuration file",
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES},
	{0},
};
