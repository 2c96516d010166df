/* Commands about the connection itself. */

#include "control/admin/commands/commands.h"

#include "control/admin/dispatch.h"

#include <stdlib.h>
#include <string.h>

static void run_prompt(struct command *cmd)
{
	cmd->session->prompt = !cmd->session->prompt;
}

static void run_quit(struct command *cmd)
{
	cmd->session->quit = true;
}

static void run_operator(struct command *cmd)
{
	cmd->session->level = LEVEL_OPERATOR;
}

static void run_user(struct command *cmd)
{
	cmd->session->level = LEVEL_USER;
}

static void run_show_level(struct command *cmd)
{
	static const char *const names[] = {
		[LEVEL_USER] = "user", [LEVEL_OPERATOR] = "operator", [LEVEL_ADMIN] = "admin"};

	if (cmd->json)
		return command_json(cmd, json_pack("{s:s}", "level", names[cmd->session->level]));
	textbuf_fmt(cmd->out, "%s\n", names[cmd->session->level]);
}

/* Parses seconds or HAProxy's time units. Returns 0 if invalid or below one second. */
static unsigned long parse_timeout(const char *word)
{
	static const struct {
		const char *unit;
		unsigned long ms;
	} units[] = {
		{"", 1000}, {"s", 1000}, {"ms", 1}, {"m", 60000}, {"h", 3600000}, {"d", 86400000}};
	char *end;
	unsigned long n;

	if (word[0] < '0' || word[0] > '9')
		return 0;
	n = strtoul(word, &end, 10);
	for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
		if (strcmp(end, units[i].unit) == 0 && n <= 86400000ul * 24 / units[i].ms)
			return (n * units[i].ms + 999) / 1000;
	return 0;
}

static void run_set_timeout(struct command *cmd)
{
	unsigned long seconds;

	if (strcmp(cmd->args[2], "cli") != 0)
		return command_error(cmd, "'set timeout' only supports 'cli'.");
	if (!cmd->args[3][0])
		return command_error(cmd, "Expects an integer value.");
	seconds = parse_timeout(cmd->args[3]);
	if (seconds == 0)
		return command_error(cmd, "Invalid timeout value.");
	cmd->session->timeout_s = (unsigned)seconds;
}

static void run_severity(struct command *cmd)
{
	static const char *const names[] = {[SEVERITY_NONE] = "none",
		[SEVERITY_AS_NUMBER] = "number",
		[SEVERITY_AS_STRING] = "string"};

	for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (strcmp(cmd->args[2], names[i]) == 0) {
			cmd->session->severity = i;
			return;
		}
	command_error(cmd, "one of 'none', 'number', 'string' is a required argument");
}

const struct command_def cli_commands[] = {
	{.name = "set severity-output",
		.usage = " [none|number|string]",
		.run = run_severity,
		.help = "set presence of severity level in feedback information"},
	{.name = "set timeout",
		.usage = " cli <delay>",
		.run = run_set_timeout,
		.help = "change the idle timeout of this CLI session"},
	{.name = "show cli level",
		.run = run_show_level,
		.flags = COMMAND_JSON,
		.help = "display the level of the current CLI session"},
	{.name = "operator",
		.run = run_operator,
		.level = LEVEL_OPERATOR,
		.help = "lower the level of the current CLI session to operator"},
	{.name = "user",
		.run = run_user,
		.help = "lower the level of the current CLI session to user",
		.expects = "'user' takes no argument. To manage passwords, run 'aegisctl users'."},
	{.name = "help",
		.usage = " [<command>]",
		.run = command_help,
		.help = "list matching or all commands"},
	{.name = "prompt", .run = run_prompt, .help = "toggle interactive mode with prompt"},
	{.name = "quit", .run = run_quit, .help = "disconnect"},
	{0},
};
