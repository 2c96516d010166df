#include "control/admin/command.h"

#include "base/bug.h"
#include "log/log.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void command_table_add(struct command_table *table, const struct command_def *defs,
	const void *deps, size_t deps_size)
{
	void *copy = NULL;

	BUG_ON(table->n_groups == COMMAND_GROUPS_MAX);
	if (deps) {
		copy = malloc(deps_size);
		if (!copy) {
			table->failed = true;
			return;
		}
		memcpy(copy, deps, deps_size);
	}
	table->groups[table->n_groups++] = (struct command_group){defs, copy};
}

void command_table_release(struct command_table *table)
{
	while (table->n_groups > 0)
		free(table->groups[--table->n_groups].deps);
}

/* --- finding a command --- */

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

static const struct command_def *find(const struct command *cmd, const void **ret_deps)
{
	for (unsigned t = 0; t < cmd->table->n_groups; t++)
		for (const struct command_def *d = cmd->table->groups[t].defs; d->name; d++)
			if (words_in_common(d, cmd->args) == count_words(d->name)) {
				*ret_deps = cmd->table->groups[t].deps;
				return d;
			}
	return NULL;
}

/* --- help --- */

static void list_command(struct command *cmd, const struct command_def *d)
{
	char call[96];

	snprintf(call, sizeof(call), "%s%s", d->name, d->usage);
	textbuf_fmt(cmd->out, "  %-40s: %s\n", call, d->help);
}

/* Lists the commands that start with the given words, then the general ones. */
static unsigned list_matching(struct command *cmd, const char *const *args)
{
	unsigned best = 0, listed = 0;

	for (unsigned t = 0; t < cmd->table->n_groups; t++)
		for (const struct command_def *d = cmd->table->groups[t].defs; d->name; d++)
			if (words_in_common(d, args) > best)
				best = words_in_common(d, args);
	for (unsigned t = 0; t < cmd->table->n_groups; t++)
		for (const struct command_def *d = cmd->table->groups[t].defs; d->name; d++)
			if (words_in_common(d, args) >= best && (best > 0 || args[0][0] == '\0')) {
				list_command(cmd, d);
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

	for (unsigned t = 0; t < cmd->table->n_groups && !close; t++)
		for (const struct command_def *d = cmd->table->groups[t].defs; d->name && !close;
			d++)
			close = words_in_common(d, cmd->args) > 0;
	if (close) {
		command_reply(cmd, SEVERITY_ERROR,
			"Unknown command, but maybe one of the following ones is a better match:");
		list_matching(cmd, cmd->args);
	} else {
		command_reply(cmd, SEVERITY_ERROR,
			"Unknown command. Please enter one of the following commands only:");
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

/* A script that asks for JSON must not get text. An optional name may be "json"; its command checks that. */
static bool lacks_json(const struct command *cmd, const struct command_def *d)
{
	bool is_name = strncmp(d->usage, " [<", 3) == 0 && cmd->n_args == count_words(d->name) + 1;

	return strcmp(cmd->args[0], "show") == 0 &&
	       strcmp(cmd->args[cmd->n_args - 1], "json") == 0 && !strstr(d->usage, "json") &&
	       !is_name;
}

void command_run(struct command *cmd, struct span text, const char *read_only_reason)
{
	const struct command_def *d = find(cmd, &cmd->deps);

	if (!d)
		return unknown(cmd);
	if (asks_for_help(cmd))
		return list_command(cmd, d);
	if (lacks_json(cmd, d))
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
	d->run(cmd);
}

void command_end(struct command *cmd)
{
	if (cmd->state_free)
		cmd->state_free(cmd->state);
	cmd->state_free = NULL;
	cmd->state = NULL;
	cmd->more = NULL;
	cmd->waiting = false;
}

/* --- answers --- */

__attribute__((format(printf, 3, 0))) static void write_message(
	struct command *cmd, enum command_severity severity, const char *fmt, va_list ap)
{
	static const char *const names[] = {[SEVERITY_ERROR] = "err",
		[SEVERITY_WARNING] = "warning",
		[SEVERITY_NOTICE] = "notice",
		[SEVERITY_INFO] = "info"};

	if (cmd->session->severity == SEVERITY_AS_NUMBER)
		textbuf_fmt(cmd->out, "[%d]: ", severity);
	else if (cmd->session->severity == SEVERITY_AS_STRING)
		textbuf_fmt(cmd->out, "[%s]: ", names[severity]);
	textbuf_vfmt(cmd->out, fmt, ap);
	textbuf_char(cmd->out, '\n');
}

void command_reply(struct command *cmd, enum command_severity severity, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	write_message(cmd, severity, fmt, ap);
	va_end(ap);
}

void command_error(struct command *cmd, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	write_message(cmd, SEVERITY_ERROR, fmt, ap);
	va_end(ap);
}

void command_json(struct command *cmd, json_t *json)
{
	char *line = json ? json_dumps(json, JSON_COMPACT) : NULL;

	if (line)
		textbuf_fmt(cmd->out, "%s\n", line);
	else
		command_error(cmd, "Out of memory.");
	free(line);
	json_decref(json);
}
