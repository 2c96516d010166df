#include "config-build.h"

#include "control/web/stats_page.h"

#include "http/bytes.h"

static const enum stat_column_id shown[] = {STAT_PXNAME, STAT_SVNAME, STAT_STATUS,
	STAT_CHECK_STATUS, STAT_WEIGHT, STAT_SCUR, STAT_SMAX, STAT_STOT, STAT_QCUR, STAT_BIN,
	STAT_BOUT, STAT_ECON, STAT_ERESP};

static const char html_head[] =
	"<!DOCTYPE html><title>aegislb statistics</title>"
	"<table border=1 cellpadding=4 style='border-collapse:collapse;font-family:sans-serif'>\n"
	"<tr><th>Proxy<th>Server<th>Status<th>Check<th>Weight<th>Sessions<th>Peak<th>Total<th>"
	"Queued"
	"<th>Bytes in<th>Bytes out<th>Connect errors<th>Response errors\n";

static bool is_selected(struct span names, const struct stat_row *row)
{
	bool selected = names.n == 0;

	while (names.n > 0)
		selected |= span_eq(
			http_take_until(&names, ','), span_str(row->values[STAT_PXNAME].text));
	return selected;
}

static void put_html_row(const struct stat_row *row, struct textbuf *out)
{
	textbuf_str(out, "<tr>");
	for (size_t i = 0; i < sizeof(shown) / sizeof(shown[0]); i++) {
		const struct stat_value *v = &row->values[shown[i]];

		textbuf_str(out, "<td>");
		if (v->kind != STAT_TEXT || !strpbrk(v->text, "<&")) /* no valid name has these */
			stat_value_plain(v, out);
	}
	textbuf_char(out, '\n');
}

bool stats_page_respond(
	const struct stat_deps *deps, const struct web_request *q, struct web_response *a)
{
	struct stat_cursor at = {0};
	struct span rest, names;
	struct stat_row row;
	bool csv;

	if (!web_strip_prefix(q->path, "/stats/", &rest))
		return false;
	names = http_take_until(&rest, ';');
	csv = span_eq(rest, span_str("csv")) ||
	      (q->query.n > 0 && memmem(q->query.p, q->query.n, ";csv", 4));
	a->type = csv ? "text/plain; charset=utf-8" : "text/html; charset=utf-8";
	if (csv)
		stat_header_csv(&a->body);
	else
		textbuf_str(&a->body, html_head);
	while (stat_next(deps, &stat_all, &at, &row)) {
		row.values[STAT_ADDR].kind = STAT_BLANK;
		if (is_selected(names, &row))
			(csv ? stat_row_csv : put_html_row)(&row, &a->body);
	}
	return true;
}
