/* `show problems`, `show responses`, `show traffic`, `show history`. */
#include "control/admin/commands/commands.h"

#include "control/core/problems/output.h"
#include "control/monitoring/stats/history.h"
#include "control/monitoring/stats/responses.h"
#include "control/monitoring/stats/sampler.h"
#include "control/monitoring/traffic/traffic.h"

#include <stdlib.h>
#include <string.h>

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
	if (cmd->json)
		command_json(cmd, problems_json(&cmd->deps->problems));
	else if (problems_text(&cmd->deps->problems, cmd->out) < 0)
		command_error(cmd, "Out of memory.");
}

static bool more_responses(struct command *cmd)
{
	struct responses_cursor *at = cmd->state;

	if (responses_next(cmd->deps, at, cmd->out))
		return true;
	textbuf_str(cmd->out, at->json ? "\n" : "");
	return false;
}

static void run_responses(struct command *cmd)
{
	struct responses_cursor *at = calloc(1, sizeof(*at));

	if (at)
		at->json = cmd->json;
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
	stream(cmd, traffic_report_new(cmd->deps->traffic),
		cmd->json ? more_traffic_json : more_traffic_text);
}

static void run_history(struct command *cmd)
{
	command_json(cmd, history_json(sampler_history(cmd->deps->sampler)));
}

static const char no_argument[] = "Expects 'json' or no argument.";

const struct command_def monitoring_commands[] = {
	{.name = "show problems",
		.run = run_problems,
		.flags = COMMAND_JSON,
		.help = "list current problems by severity",
		.expects = no_argument},
	{.name = "show responses",
		.run = run_responses,
		.flags = COMMAND_JSON,
		.help = "report status codes and latency of the last 5 minutes",
		.expects = no_argument},
	{.name = "show traffic",
		.run = run_traffic,
		.flags = COMMAND_JSON,
		.help = "report bytes per service, day and month",
		.expects = no_argument},
	{.name = "show history",
		.run = run_history,
		.flags = COMMAND_JSON,
		.help = "report the load of the last hour as JSON",
		.expects = no_argument},
	{0},
};
