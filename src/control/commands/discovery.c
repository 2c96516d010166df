/* `show discovery`. */
#include "control/commands/commands.h"

#include "control/discovery/discovery.h"

#include <string.h>

static const struct discovery_command_deps *deps_of(const struct command *cmd)
{
	return cmd->deps;
}

static void run_show(struct command *cmd)
{
	if (strcmp(cmd->args[cmd->n_args - 1], "json") == 0)
		command_json(cmd, discovery_json(deps_of(cmd)->discovery));
	else
		discovery_show(deps_of(cmd)->discovery, cmd->out);
}

static const struct command_def commands[] = {
	{.name = "show discovery",
		.usage = " [json]",
		.run = run_show,
		.help = "list discovered container routes and skipped containers"},
	{0},
};

void commands_add_discovery(struct command_table *table, const struct discovery_command_deps *deps)
{
	command_table_add(table, commands, deps, sizeof(*deps));
}
