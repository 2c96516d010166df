/* `show problems`, `show responses`, `show traffic`, `show history`. */
#include "control/commands/commands.h"

#include "control/problems/output.h"
#include "control/stats/history.h"
#include "control/stats/responses.h"
#include "control/stats/sampler.h"
#include "control/traffic/traffic.h"

#include <stdlib.h>
#include <string.h>

static const struct monitoring_command_deps *deps_of(const struct command *cmd)
{
	return cmd->deps;
}

static bool wants_json(const struct command *cmd)
{
	return strcmp(cmd->args[2], "json") == 0;
}

static bool check_arguments(struct command *cmd)
{
	if (cmd->n_args == (wants_json(cmd) ? 3u : 2u))
		return true;
	command_error(cmd, "Expects 'json' or no argument.");
	return false;
}

/* Takes ownership of `state`. */
static void stream(struct command *cmd, void *state, bool (*more)(struct command *cmd))
{
	if (!state)
		return command_error(cmd, "Out of memory.");
	cmd->state = state;
	cmd->state_free = free;
	cmd->more = more;
}

static void run_problems(struct command *cmd)
{
	if (!check_arguments(cmd))
		return;
	if (wants_json(cmd))
		command_json(cmd, problems_json(deps_of(cmd)->problems));
	else if (problems_text(deps_of(cmd)->problems, cmd->out) < 0)
		command_error(cmd, "Out of memory.");
}

static bool more_responses(struct command *cmd)
{
	struct responses_cursor *at = cmd->state;

	if (responses_next(deps_of(cmd)->stat, at, cmd->out))
		return true;
	textbuf_str(cmd->out, at->json ? "\n" : "");
	return false;
}

static void run_responses(struct command *cmd)
{
	struct responses_cursor *at;

	if (!check_arguments(cmd))
		return;
	at = calloc(1, sizeof(*at));
	if (at)
		at->json = wants_json(cmd);
	stream(cmd, at, more_responses);
}

static bool more_traffic_text(struct command *cmd)
{
	return traffic_report_text(cmd->state, cmd->out);
}

static bool more_traffic_json(struct command *cmd)
{
	if (traffic_report_json(cmd->state, cmd->out))
		return true;
	textbuf_char(cmd->out, '\n');
	return false;
}

static void run_traffic(struct command *cmd)
{
	if (check_arguments(cmd))
		stream(cmd, traffic_report_new(deps_of(cmd)->traffic),
			wants_json(cmd) ? more_traffic_json : more_traffic_text);
}

static void run_history(struct command *cmd)
{
	if (check_arguments(cmd))
		command_json(cmd, history_json(sampler_history(deps_of(cmd)->stat->sampler)));
}

static const struct command_def commands[] = {
	{.name = "show problems",
		.usage = " [json]",
		.run = run_problems,
		.help = "list current problems by severity"},
	{.name = "show responses",
		.usage = " [json]",
		.run = run_responses,
		.help = "report status codes and latency of the last 5 minutes"},
	{.name = "show traffic",
		.usage = " [json]",
		.run = run_traffic,
		.help = "report bytes per service, day and month"},
	{.name = "show history",
		.usage = " [json]",
		.run = run_history,
		.help = "report the load of the last hour as JSON"},
	{0},
};

void commands_add_monitoring(
	struct command_table *table, const struct monitoring_command_deps *deps)
{
	command_table_add(table, commands, deps, sizeof(*deps));
}
