#include "control/monitoring/stats/column.h"

#include "base/bug.h"
#include "control/core/json.h"

static const char *const type_names[] = {
	[STAT_STR] = "str",
	[STAT_U32] = "u32",
	[STAT_S32] = "s32",
	[STAT_U64] = "u64",
};

static void write_number(struct textbuf *out, int64_t n)
{
	if (n < 0)
		textbuf_char(out, '-');
	textbuf_u64(out, n < 0 ? -(uint64_t)n : (uint64_t)n);
}

void stat_value_plain(const struct stat_value *v, struct textbuf *out)
{
	if (v->kind == STAT_NUMBER)
		write_number(out, v->number);
	else if (v->kind == STAT_TEXT)
		textbuf_str(out, v->text);
}

void stat_value_csv(const struct stat_value *v, struct textbuf *out)
{
	if (v->kind == STAT_NUMBER) {
		write_number(out, v->number);
		textbuf_char(out, ',');
	} else if (v->kind == STAT_TEXT) {
		textbuf_csv_text(out, span_str(v->text));
	} else {
		textbuf_csv_blank(out);
	}
}

void stat_value_typed(const struct stat_column *c, const struct stat_value *v, struct textbuf *out)
{
	textbuf_fmt(out, ":%s:%s:", c->tags, type_names[c->type]);
	stat_value_plain(v, out);
}

static const char *origin_name(char tag)
{
	switch (tag) {
	case 'M':
		return "Metric";
	case 'S':
		return "Status";
	case 'K':
		return "Key";
	case 'C':
		return "Config";
	default:
		return "Product";
	}
}

static const char *nature_name(char tag)
{
	switch (tag) {
	case 'M':
		return "Max";
	case 'G':
		return "Gauge";
	case 'L':
		return "Limit";
	case 'C':
		return "Counter";
	case 'R':
		return "Rate";
	case 'a':
		return "Avg";
	case 'A':
		return "Age";
	case 'D':
		return "Duration";
	case 'N':
		return "Name";
	default:
		return "Output";
	}
}

/* Leaves any text that may need escapes to jansson, which is much slower. */
static void write_json_string(struct textbuf *out, const char *text)
{
	for (const unsigned char *p = (const unsigned char *)text; *p; p++)
		if (*p < ' ' || *p > '~' || *p == '"' || *p == '\\')
			return json_write(out, json_escaped(text), JSON_ENCODE_ANY);
	textbuf_char(out, '"');
	textbuf_str(out, text);
	textbuf_char(out, '"');
}

void stat_value_json(unsigned position, const struct stat_column *c, const struct stat_value *v,
	struct textbuf *out)
{
	BUG_ON(v->kind == STAT_BLANK);
	textbuf_str(out, "\"field\":{\"pos\":");
	textbuf_u64(out, position);
	textbuf_str(out, ",\"name\":\"");
	textbuf_str(out, c->name);
	textbuf_str(out, "\"},\"processNum\":1,\"tags\":{\"origin\":\"");
	textbuf_str(out, origin_name(c->tags[0]));
	textbuf_str(out, "\",\"nature\":\"");
	textbuf_str(out, nature_name(c->tags[1]));
	textbuf_str(out, "\",\"scope\":\"");
	textbuf_str(out, c->tags[2] == 'P' ? "Process" : "Service");
	textbuf_str(out, "\"},\"value\":{\"type\":\"");
	textbuf_str(out, type_names[c->type]);
	textbuf_str(out, "\",\"value\":");
	if (v->kind == STAT_TEXT)
		write_json_string(out, v->text);
	else
		write_number(out, v->number);
	textbuf_char(out, '}');
}
