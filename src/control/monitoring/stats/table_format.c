/* Output formats of `show stat`. */
#include "control/monitoring/stats/table.h"

#include <stdio.h>

/* HAProxy puts a "-" cell before the module columns, also in the header. */
static void module_mark(struct textbuf *out)
{
	textbuf_str(out, "-,");
}

void stat_header_csv(struct textbuf *out)
{
	textbuf_str(out, "# ");
	for (unsigned i = 0; i < STAT_COLUMNS; i++) {
		if (i == STAT_MODULES)
			module_mark(out);
		textbuf_fmt(out, "%s,", stat_columns[i].name);
	}
	textbuf_csv_end(out);
}

void stat_row_csv(const struct stat_row *row, struct textbuf *out)
{
	for (unsigned i = 0; i < STAT_COLUMNS; i++) {
		if (i == STAT_MODULES)
			module_mark(out);
		stat_value_csv(&row->values[i], out);
	}
	textbuf_csv_end(out);
}

/* HAProxy tags a few columns otherwise on BACKEND rows, where they are sums. */
static struct stat_column column_of(const struct stat_row *row, unsigned id)
{
	struct stat_column c = stat_columns[id];
	bool sum = id == STAT_ACT || id == STAT_BCK || id == STAT_RATE || id == STAT_RATE_MAX;

	if (row->object == STAT_BACKEND && sum)
		c.tags = "MGP";
	return c;
}

static void stat_row_typed(const struct stat_row *row, struct textbuf *out)
{
	static const char letters[] = {
		[STAT_FRONTEND] = 'F', [STAT_BACKEND] = 'B', [STAT_SERVER] = 'S'};

	for (unsigned i = 0; i < STAT_COLUMNS; i++) {
		struct stat_column c = column_of(row, i);

		if (row->values[i].kind == STAT_BLANK)
			continue;
		textbuf_fmt(out, "%c.%u.%u.%u.%s.1", letters[row->object], row->iid, row->sid, i,
			c.name);
		stat_value_typed(&c, &row->values[i], out);
		textbuf_char(out, '\n');
	}
	textbuf_char(out, '\n');
}

static void stat_row_json(const struct stat_row *row, struct textbuf *out)
{
	static const char *const objects[] = {
		[STAT_FRONTEND] = "Frontend", [STAT_BACKEND] = "Backend", [STAT_SERVER] = "Server"};
	char start[80]; /* the members that all fields of the row share */
	bool any = false;

	snprintf(start, sizeof(start), "{\"objType\":\"%s\",\"proxyId\":%u,\"id\":%u,",
		objects[row->object], row->iid, row->sid);
	textbuf_char(out, '[');
	for (unsigned i = 0; i < STAT_COLUMNS; i++) {
		struct stat_column c = column_of(row, i);

		if (row->values[i].kind == STAT_BLANK)
			continue;
		if (any)
			textbuf_char(out, ',');
		any = true;
		textbuf_str(out, start);
		stat_value_json(i, &c, &row->values[i], out);
		textbuf_char(out, '}');
	}
	textbuf_char(out, ']');
}

bool stat_table_next(const struct subsystems *deps, struct stat_table *t, struct textbuf *out)
{
	struct stat_row row;

	if (t->format == STAT_CSV && !t->begun)
		stat_header_csv(out);
	if (!stat_next(deps, &t->filter, &t->at, &row)) {
		if (t->format == STAT_JSON)
			textbuf_str(out, t->begun ? "]" : "[]");
		return false;
	}
	switch (t->format) {
	case STAT_CSV:
		stat_row_csv(&row, out);
		break;
	case STAT_TYPED:
		stat_row_typed(&row, out);
		break;
	case STAT_JSON:
		textbuf_char(out, t->begun ? ',' : '[');
		stat_row_json(&row, out);
		break;
	}
	t->begun = true;
	return true;
}
