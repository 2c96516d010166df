#include "control/core/command.h"

#include "base/escape.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

void command_end(struct command *cmd)
{
	if (cmd->state_free)
		cmd->state_free(cmd->state);
	cmd->state_free = NULL;
	cmd->state = NULL;
	cmd->more = NULL;
	cmd->waiting = false;
}

/* --- replies --- */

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

void command_json_item(struct command *cmd, json_t *item)
{
	char *text = item ? json_dumps(item, JSON_COMPACT) : NULL;

	textbuf_fmt(cmd->out, "%c%s", cmd->n_items++ > 0 ? ',' : '[', text ? text : "null");
	free(text);
	json_decref(item);
}

void command_json_end(struct command *cmd)
{
	textbuf_str(cmd->out, cmd->n_items > 0 ? "]\n" : "[]\n");
}

/* Consumes the lines that are indented by at least `indent`. */
static json_t *outline(const char **text, size_t indent)
{
	enum { INDENT_MAX = 64 }; /* bounds the recursion */
	json_t *lines = json_array();
	size_t at;

	while (**text && (at = strspn(*text, " ")) >= indent && indent < INDENT_MAX) {
		const char *line = *text + at;
		size_t n = strcspn(line, "\n");

		*text = line + n + strspn(line + n, "\n");
		json_array_append_new(lines,
			json_pack("{s:s%,s:o}", "text", line, n, "details", outline(text, at + 1)));
	}
	return lines;
}

static void append_piece(void *text, struct span piece)
{
	textbuf_span(text, piece);
}

json_t *command_take_report(struct command *cmd)
{
	struct textbuf text = {.failed = cmd->out->failed};
	const char *rest;
	json_t *lines;

	escape_lines(span_of(cmd->out->buf, cmd->out->len), append_piece, &text);
	textbuf_clear(cmd->out);
	textbuf_char(&text, '\0');
	rest = text.buf;
	lines = text.failed ? NULL : outline(&rest, 0);
	textbuf_release(&text);
	return lines;
}
