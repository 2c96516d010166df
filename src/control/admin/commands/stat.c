/* show info, show stat, clear counters. */
#include "control/admin/commands/commands.h"

#include "control/core/process.h"
#include "control/monitoring/stats/sampler.h"
#include "control/monitoring/stats/status.h"
#include "control/monitoring/stats/table.h"
#include "wording/replies.h"

#include <stdlib.h>
#include <string.h>

static bool has_word(const struct command *cmd, unsigned from, const char *word)
{
	for (unsigned i = from; i < cmd->n_args; i++)
		if (strcmp(cmd->args[i], word) == 0)
			return true;
	return false;
}

static void run_info(struct command *cmd)
{
	if (cmd->json || has_word(cmd, 2, "json")) {
		info_json(cmd->deps, cmd->out);
		textbuf_char(cmd->out, '\n');
	} else if (has_word(cmd, 2, "typed")) {
		info_typed(cmd->deps, cmd->out);
	} else {
		info_text(cmd->deps, cmd->out);
	}
}

/* --- show stat: a row at a time --- */

struct stat_dump {
	struct stat_table table;
	char proxy[256];
};

static bool dump_more(struct command *cmd)
{
	struct stat_dump *d = cmd->state;

	if (stat_table_next(cmd->deps, &d->table, cmd->out))
		return true;
	if (d->table.format == STAT_JSON)
		textbuf_char(cmd->out, '\n');
	return false;
}

static bool is_format_word(const char *word)
{
	static const char *const args[] = {"json", "typed", "up", "no-maint", "desc"};

	for (size_t i = 0; i < sizeof(args) / sizeof(args[0]); i++)
		if (strcmp(word, args[i]) == 0)
			return true;
	return false;
}

/* "IID|NAME TYPE SID", all three or none of them. False: there is no such proxy. */
static bool parse_filter(const struct command *cmd, unsigned from, struct stat_dump *d)
{
	const char *const *w = cmd->args + from;
	struct stat_filter *f = &d->table.filter;

	*f = stat_all;
	f->up = has_word(cmd, from, "up");
	f->no_maint = has_word(cmd, from, "no-maint");
	if (!w[0][0] || !w[1][0] || !w[2][0] || is_format_word(w[0]))
		return true;
	f->iid = (int)strtol(w[0], NULL, 10);
	f->types = (int)strtol(w[1], NULL, 10);
	f->sid = (int)strtol(w[2], NULL, 10);
	if (f->iid != 0)
		return true;
	if (!command_is_proxy(cmd, w[0]) || strlen(w[0]) >= sizeof(d->proxy))
		return false;
	memcpy(d->proxy, w[0], strlen(w[0]) + 1);
	f->proxy = d->proxy;
	return true;
}

static void run_stat(struct command *cmd)
{
	bool domain = strcmp(cmd->args[2], "domain") == 0;
	struct stat_dump *d;

	if (domain && strcmp(cmd->args[3], "proxy") != 0)
		return command_error(cmd, "Invalid statistics domain.");
	d = calloc(1, sizeof(*d));
	if (!d)
		return command_error(cmd, "Out of memory.");
	cmd->state = d;
	cmd->state_free = free;
	if (!parse_filter(cmd, domain ? 4 : 2, d))
		return command_error(cmd, REPLY_NO_SUCH_PROXY);
	if (cmd->json || has_word(cmd, 2, "json"))
		d->table.format = STAT_JSON;
	else if (has_word(cmd, 2, "typed"))
		d->table.format = STAT_TYPED;
	cmd->more = dump_more;
}

static void run_clear(struct command *cmd)
{
	sampler_clear(cmd->deps->sampler, strcmp(cmd->args[2], "all") == 0);
}

const struct command_def stat_commands[] = {
	{.name = "show info",
		.usage = " [json|typed]",
		.run = run_info,
		.flags = COMMAND_JSON,
		.help = "report information about the running process"},
	{.name = "show stat",
		.usage = " [<iid> <type> <sid>] [json|typed|up|no-maint]*",
		.run = run_stat,
		.flags = COMMAND_JSON,
		.help = "report counters for each listener, backend and server"},
	{.name = "clear counters",
		.usage = " [all]",
		.run = run_clear,
		.level = LEVEL_OPERATOR,
		.flags = COMMAND_CHANGES,
		.help = "clear max statistics counters (or all counters)"},
	{0},
};
