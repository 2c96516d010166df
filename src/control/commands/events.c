/* `show events`. */
#include "control/commands/commands.h"

#include "control/servers/args.h"
#include "control/stats/status.h"
#include "log/log.h"

#include <stdlib.h>
#include <string.h>

static const struct events_command_deps *deps_of(const struct command *cmd)
{
	return cmd->deps;
}

static bool wants_json(const struct command *cmd)
{
	return strcmp(cmd->args[cmd->n_args - 1], "json") == 0;
}

/* --- show events --- */

static void run_events(struct command *cmd)
{
	const struct event_log *e = deps_of(cmd)->events;
	size_t n = event_log_count(e);
	uint32_t wanted = 0;
	char when[LOG_TIME_MAX];

	if (cmd->args[2][0] && strcmp(cmd->args[2], "json") != 0 &&
		!server_args_number(cmd->args[2], UINT32_MAX, &wanted))
		return command_error(cmd, "Expects the number of events.");
	if (wants_json(cmd))
		return command_json(cmd, events_json(deps_of(cmd)->events, wanted));
	for (size_t i = wanted && wanted < n ? n - wanted : 0; i < n; i++)
		textbuf_fmt(cmd->out, "%s %s\n", log_time(event_log_at(e, i)->wall_us, when),
			event_log_at(e, i)->text);
}

static const struct command_def commands[] = {
	{.name = "show events",
		.usage = " [<n>] [json]",
		.run = run_events,
		.help = "list recent state changes with time and cause"},
	{0},
};

void commands_add_events(struct command_table *table, const struct events_command_deps *deps)
{
	command_table_add(table, commands, deps, sizeof(*deps));
}
