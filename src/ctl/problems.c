#include "config-build.h"

#include "ctl/problems.h"

#include "ctl/table.h"
#include "ctl/terminal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SHOWN = 12, SUBJECT_WIDTH = 32, SEVERITY_END = 11, INDENT = 4 };

bool problems_none_of(const json_t *server)
{
	const char *status = field_string(server, "status");

	if (json_is_object(json_object_get(server, "outlier")))
		return false;
	if (strcmp(field_string(server, "check_status"), "INI") == 0 &&
		strncmp(status, "UP", 2) == 0)
		return true; /* new, and not checked yet */
	return strcmp(status, "UP") == 0 || strcmp(status, "no check") == 0;
}

/* The cluster section above has these. */
static bool is_shown_elsewhere(const json_t *problem)
{
	return strcmp(field_string(problem, "kind"), "cluster") == 0 ||
	       strcmp(field_string(problem, "kind"), "member_left") == 0;
}

static void print_text(const char *text)
{
	for (; *text; text++)
		putchar((unsigned char)*text < ' ' || *text == '\x7f' ? ' ' : *text);
}

static enum table_colour colour_of(const char *severity)
{
	return severity[0] == 'c' ? COLOUR_BAD : severity[0] == 'w' ? COLOUR_WARN : COLOUR_DIM;
}

static bool fits_terminal(const json_t *problem, size_t width)
{
	size_t subject = strlen(field_string(problem, "subject"));

	return (subject > width ? subject : width) + strlen("    critical  ") +
		       strlen(field_string(problem, "text")) <=
	       (size_t)terminal_width();
}

/* Prints a problem as a paragraph, for a terminal that is too narrow for columns. */
static void print_wrapped(const json_t *problem, bool coloured)
{
	const char *severity = field_string(problem, "severity");
	char *text;

	if (asprintf(&text, "%s: %s", field_string(problem, "subject"),
		    field_string(problem, "text")) < 0)
		return;
	for (char *p = text; *p; p++)
		if ((unsigned char)*p < ' ' || *p == '\x7f')
			*p = ' ';
	colour_print(colour_of(severity), coloured, "  %-8s ", severity);
	terminal_wrap(text, SEVERITY_END, INDENT);
	putchar('\n');
	free(text);
}

/* Uses no table, because a cell would cut a long text. */
static void print_problem(const json_t *problem, size_t width, bool coloured)
{
	const char *severity = field_string(problem, "severity"),
		   *subject = field_string(problem, "subject");

	fputs("  ", stdout);
	print_text(subject);
	printf("%*s  ", strlen(subject) < width ? (int)(width - strlen(subject)) : 0, "");
	colour_print(colour_of(severity), coloured, "%-8s  ", severity);
	print_text(field_string(problem, "text"));
	putchar('\n');
}

static void show_none(const struct status_data *f, bool coloured)
{
	size_t servers = 0;

	for (size_t i = 0; i < json_array_size(f->rows); i++)
		servers += row_is(json_array_get(f->rows, i), SERVER);
	if (servers > 0)
		colour_print(COLOUR_GOOD, coloured, "%zu of %zu servers up", servers, servers);
	else
		colour_print(COLOUR_GOOD, coloured, "no problems");
}

void problems_show(const struct status_data *f, bool all, bool coloured)
{
	json_t *list = json_copy(json_object_get(f->problems, "problems"));
	size_t more = field_number(f->problems, "critical") + field_number(f->problems, "warning") +
		      field_number(f->problems, "notice");
	size_t width = 0, n;
	bool fits = true;

	more -= json_array_size(list);
	for (size_t i = json_array_size(list); i-- > 0;)
		if (is_shown_elsewhere(json_array_get(list, i)))
			json_array_remove(list, i);
	n = all || json_array_size(list) < SHOWN ? json_array_size(list) : SHOWN;
	more += json_array_size(list) - n;
	for (size_t i = 0; i < n; i++) {
		size_t length = strlen(field_string(json_array_get(list, i), "subject"));

		width = length > width && length <= SUBJECT_WIDTH ? length : width;
	}
	if (n > 0)
		colour_print(COLOUR_HEAD, coloured, "PROBLEMS");
	else if (field_number(f->problems, "warning") > 0)
		colour_print(COLOUR_WARN, coloured, "see the cluster's warnings above");
	else
		show_none(f, coloured);
	putchar('\n');
	for (size_t i = 0; i < n; i++)
		fits &= fits_terminal(json_array_get(list, i), width);
	for (size_t i = 0; i < n; i++) {
		if (fits)
			print_problem(json_array_get(list, i), width, coloured);
		else
			print_wrapped(json_array_get(list, i), coloured);
	}
	if (more > 0)
		printf("  and %zu more%s\n", more, all ? "" : ": `aegisctl status all` lists them");
	putchar('\n');
	json_decref(list);
}
