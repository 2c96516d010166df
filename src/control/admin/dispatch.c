#include "control/admin/dispatch.h"

#include "control/backends/servers/servers.h"
#include "control/core/subsystems.h"
#include "log/log.h"
#include "wording/replies.h"

#include <stdio.h>
#include <string.h>

/* --- finding a command --- */

struct cursor {
	const struct command_def *const *table;
	const struct command_def *def;
};

static bool next_command(struct cursor *at)
{
	at->def = at->def && at->def[1].name ? at->def + 1 : *at->table++;
	return at->def != NULL;
}

/* Counts the leading words that match the definition. */
static unsigned words_in_common(const struct command_def *def, const char *const *args)
{
	const char *p = def->name;
	unsigned n = 0;

	while (*p && args[n][0]) {
		size_t len = strcspn(p, " ");

		if (strlen(args[n]) != len || strncmp(args[n], p, len) != 0)
			return n;
		n++;
		p += len + (p[len] == ' ');
	}
	return n;
}

static unsigned count_words(const char *text)
{
	unsigned n = 1;

	for (; *text; text++)
		n += *text == ' ';
	return n;
}

static const struct command_def *find(const struct command *cmd)
{
	for (struct cursor at = {.table = cmd->deps->commands}; next_command(&at);)
		if (words_in_common(at.def, cmd->args) == count_words(at.def->name))
			return at.def;
	return NULL;
}

/* --- help --- */

static void list_command(struct command *cmd, const struct command_def *d)
{
	const char *usage = d->usage ? d->usage : "", *json = "";
	char call[128];

	if (d->flags & COMMAND_JSON && !strstr(usage, "json"))
		json = strncmp(d->name, "show ", 5) == 0 ? " [json]" : " [--json]";
	snprintf(call, sizeof(call), "%s%s%s", d->name, usage, json);
	textbuf_fmt(cmd->out, "  %-40s: %s\n", call, d->help);
}

/* Lists the commands that start with the given words, then the general ones. */
static unsigned list_matching(struct command *cmd, const char *const *args)
{
	unsigned best = 0, listed = 0;

	for (struct cursor at = {.table = cmd->deps->commands}; next_command(&at);)
		if (words_in_common(at.def, args) > best)
			best = words_in_common(at.def, args);
	for (struct cursor at = {.table = cmd->deps->commands}; next_command(&at);)
		if (words_in_common(at.def, args) >= best && (best > 0 || args[0][0] == '\0')) {
			list_command(cmd, at.def);
			listed++;
		}
	return listed;
}

void command_help(struct command *cmd)
{
	static const char *const all[] = {""};
	const char *const *args = cmd->args + 1;

	textbuf_str(cmd->out, "The following commands are valid at this level:\n");
	if (list_matching(cmd, args) == 0)
		list_matching(cmd, all);
}

static void unknown(struct command *cmd)
{
	static const char *const all[] = {""};
	bool close = false;

	for (struct cursor at = {.table = cmd->deps->commands}; !close && next_command(&at);)
		close = words_in_common(at.def, cmd->args) > 0;
	if (close) {
		command_reply(cmd, SEVERITY_ERROR,
			REPLY_UNKNOWN_COMMAND
			", but maybe one of the following ones is a better match:");
		list_matching(cmd, cmd->args);
	} else {
		command_reply(cmd, SEVERITY_ERROR,
			REPLY_UNKNOWN_COMMAND ". Please enter one of the following commands only:");
		list_matching(cmd, all);
	}
}

/* --- running --- */

/* Logs an authorized command and its sender, whether or not it succeeds. */
static void log_change(const struct command *cmd, struct span text)
{
	struct textbuf e = {0};

	textbuf_log_quoted(&e, text);
	if (!e.failed)
		log_notice("admin", "%.*s %s", (int)e.len, e.buf, cmd->by);
	textbuf_release(&e);
}

static bool asks_for_help(const struct command *cmd)
{
	for (unsigned i = 1; i < cmd->n_args; i++)
		if (strcmp(cmd->args[i], "--help") == 0 || strcmp(cmd->args[i], "-h") == 0)
			return true;
	return false;
}

/* Removes the word that asks for JSON, and returns whether there was one. */
static bool take_json_word(struct command *cmd, const struct command_def *d)
{
	unsigned first = count_words(d->name);
	unsigned at = !d->usage && strcmp(cmd->args[first], "json") == 0 ? first : cmd->n_args - 1;
	const char *word = cmd->args[at];
	bool is_json = d->flags & COMMAND_JSON && strcmp(word, "--json") == 0;

	if (strcmp(cmd->args[0], "show") == 0 && strcmp(word, "json") == 0)
		is_json = at > first || !d->is_name || !d->is_name(cmd, word);
	if (is_json)
		memmove(&cmd->args[at], &cmd->args[at + 1], (cmd->n_args-- - at) * sizeof(word));
	return is_json;
}

void command_run(struct command *cmd, struct span text, const char *read_only_reason)
{
	const struct command_def *d = find(cmd);

	if (!d)
		return unknown(cmd);
	if (asks_for_help(cmd))
		return list_command(cmd, d);
	cmd->json = take_json_word(cmd, d);
	cmd->n_items = 0;
	if (cmd->json && !(d->flags & COMMAND_JSON))
		return command_error(cmd, "'%s' has no JSON form.", d->name);
	if (cmd->session->level < d->level)
		return command_error(cmd, "Permission denied");
	cmd->local = d->flags & COMMAND_LOCAL && cmd->n_args > 1 &&
		     strcmp(cmd->args[cmd->n_args - 1], "local") == 0;
	if (cmd->local)
		cmd->args[--cmd->n_args] = "";
	if (d->flags & COMMAND_CHANGES)
		log_change(cmd, text);
	if (d->flags & COMMAND_CHANGES && read_only_reason)
		return command_error(cmd, "%s", read_only_reason);
	if (d->expects && cmd->n_args > count_words(d->name) + d->max_args)
		return command_error(cmd, "%s", d->expects);
	/* The workers must have every state that the reply shows or confirms. */
	servers_flush(cmd->deps->servers);
	d->run(cmd);
	servers_flush(cmd->deps->servers);
}
