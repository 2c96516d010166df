#include "ctl/stat_csv.h"

#include "base/escape.h"

#include <stdlib.h>
#include <string.h>

enum { COLUMNS_MAX = 256, TEXT_MAX = 1024 };

static const struct column {
	const char *name;
	bool is_text;
} used[] = {{"pxname", true}, {"svname", true}, {"status", true}, {"check_status", true},
	{"last_chk", true}, {"addr", true}, {"algo", true}, {"type", false}, {"scur", false},
	{"stot", false}, {"rate", false}, {"bin", false}, {"bout", false}, {"ereq", false},
	{"econ", false}, {"eresp", false}, {"dcon", false}, {"weight", false}, {"act", false},
	{"bck", false}, {"lastchg", false}, {"check_code", false}, {"check_duration", false},
	{"hrsp_2xx", false}, {"hrsp_3xx", false}, {"hrsp_4xx", false}, {"hrsp_5xx", false},
	{"rtime", false}};

static const struct column *find_column(const char *name)
{
	for (size_t i = 0; i < sizeof(used) / sizeof(used[0]); i++)
		if (strcmp(used[i].name, name) == 0)
			return &used[i];
	return NULL;
}

/* Unquotes a cell in place. Every cell ends with a comma; returns NULL if the line has no further one. */
static const char *next_cell(char **at)
{
	char *cell = *at, *to = cell, *p = cell;
	bool is_quoted = false;

	for (; is_quoted || *p != ','; p++) {
		if (!*p || (*p == '\n' && !is_quoted))
			return NULL;
		if (*p != '"')
			*to++ = *p;
		else if (is_quoted && p[1] == '"')
			*to++ = *p++;
		else
			is_quoted = !is_quoted;
	}
	*to = '\0';
	*at = p + 1;
	return cell;
}

static json_t *value_of(const struct column *c, const char *cell)
{
	char safe[TEXT_MAX];

	if (!c->is_text)
		return json_integer(strtoll(cell, NULL, 10));
	escape_copy(safe, sizeof(safe), cell);
	return json_string(safe);
}

static json_t *read_row(char **at, const struct column *const *columns)
{
	json_t *row = json_object();
	const char *cell;

	for (size_t i = 0; (cell = next_cell(at)); i++)
		if (cell[0] && i < COLUMNS_MAX && columns[i])
			json_object_set_new_nocheck(
				row, columns[i]->name, value_of(columns[i], cell));
	return row;
}

json_t *stat_csv_read(char *text)
{
	const struct column *columns[COLUMNS_MAX] = {0};
	const char *cell;
	json_t *rows;

	if (strncmp(text, "# ", 2) != 0)
		return NULL;
	text += 2;
	for (size_t i = 0; (cell = next_cell(&text)); i++)
		if (i < COLUMNS_MAX)
			columns[i] = find_column(cell);
	rows = json_array();
	while (*text++ == '\n') {
		if (!*text)
			return rows;
		if (json_array_append_new(rows, read_row(&text, columns)) < 0)
			break;
	}
	json_decref(rows);
	return NULL;
}
