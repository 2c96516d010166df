#include "control/monitoring/traffic/format.h"

#include "base/textfile.h"
#include "base/wire.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* --- traffic.json --- */

static bool parse_period(const char *text, uint32_t *ret)
{
	char again[TRAFFIC_PERIOD_TEXT];

	*ret = 0;
	for (const char *p = text; *p; p++)
		if (*p >= '0' && *p <= '9')
			*ret = *ret * 10 + (uint32_t)(*p - '0');
	if (strlen(text) == strlen("YYYY-MM"))
		*ret *= 100;
	return traffic_period_is_valid(*ret) && strcmp(text, traffic_period_text(*ret, again)) == 0;
}

static enum traffic_parse parse_series(json_t *o, struct traffic_totals *l)
{
	char node[TRAFFIC_NAME_SIZE], service[TRAFFIC_NAME_SIZE];
	const char *node_text = "", *service_text, *period;
	struct traffic_series *s;
	json_t *rows, *pair;
	int tier = 0;

	if (json_unpack(o, "{s?s,s:s,s?i,s:o}", "node", &node_text, "service", &service_text,
		    "tier", &tier, "bytes", &rows) < 0 ||
		!json_is_object(rows) || tier < 0 || tier > TRAFFIC_TIER_PROXIED ||
		!traffic_name_copy(span_str(node_text), node) ||
		!traffic_name_copy(span_str(service_text), service) || (!node[0] && !service[0]))
		return TRAFFIC_DAMAGED;
	s = traffic_totals_series(l, node, service);
	if (!s)
		return l->n - l->n_local < TRAFFIC_REMOTE_MAX ? TRAFFIC_NO_MEMORY : TRAFFIC_PARSED;
	s->tier = (enum traffic_tier)tier;
	json_object_foreach(rows, period, pair)
	{
		json_int_t in, out;
		uint32_t number;

		if (!parse_period(period, &number) || json_unpack(pair, "[II]", &in, &out) < 0 ||
			in < 0 || out < 0)
			return TRAFFIC_DAMAGED;
		traffic_series_put(s, &(struct traffic_row){number, (uint64_t)in, (uint64_t)out});
	}
	return TRAFFIC_PARSED;
}

static enum traffic_parse parse_root(
	const json_t *root, struct traffic_totals *l, char why[TRAFFIC_WHY_SIZE])
{
	json_int_t version = json_integer_value(json_object_get(root, "version"));
	const json_t *series = json_object_get(root, "series");
	enum traffic_parse result = TRAFFIC_PARSED;

	if (!json_is_integer(json_object_get(root, "version"))) {
		snprintf(why, TRAFFIC_WHY_SIZE, "expected an integer named \"version\"");
		return TRAFFIC_DAMAGED;
	}
	if (version != TRAFFIC_FILE_VERSION) {
		snprintf(why, TRAFFIC_WHY_SIZE, "found version %lld, expected %d",
			(long long)version, TRAFFIC_FILE_VERSION);
		return version > TRAFFIC_FILE_VERSION ? TRAFFIC_NEWER : TRAFFIC_DAMAGED;
	}
	if (!json_is_array(series)) {
		snprintf(why, TRAFFIC_WHY_SIZE, "expected an array named \"series\"");
		return TRAFFIC_DAMAGED;
	}
	for (size_t i = 0; i < json_array_size(series) && result == TRAFFIC_PARSED; i++) {
		result = parse_series(json_array_get(series, i), l);
		if (result == TRAFFIC_DAMAGED)
			snprintf(why, TRAFFIC_WHY_SIZE,
				"series %zu: expected a service name and \"bytes\" such as "
				"{\"2026-12-25\": [IN, OUT]}",
				i + 1);
	}
	return result;
}

static enum traffic_parse failure_of(const json_error_t *error)
{
	return error->text[0] && json_error_code(error) != json_error_out_of_memory
		       ? TRAFFIC_DAMAGED
		       : TRAFFIC_NO_MEMORY;
}

enum traffic_parse traffic_file_parse(
	struct span text, struct traffic_totals *ret, char why[TRAFFIC_WHY_SIZE])
{
	struct span json = textfile_skip_bom(text);
	json_error_t error;
	json_t *root = json_loadb(json.n ? (const char *)json.p : "", json.n, 0, &error);
	enum traffic_parse result;

	if (!root) {
		snprintf(why, TRAFFIC_WHY_SIZE, "line %d: %s", error.line, error.text);
		return failure_of(&error);
	}
	snprintf(why, TRAFFIC_WHY_SIZE, "out of memory");
	result = parse_root(root, ret, why);
	json_decref(root);
	if (result != TRAFFIC_PARSED)
		traffic_totals_release(ret);
	return result;
}

static json_t *series_json(const struct traffic_series *s)
{
	json_t *rows = json_object();
	char period[TRAFFIC_PERIOD_TEXT];

	for (unsigned i = 0; i < s->n_rows; i++)
		if (json_object_set_new(rows, traffic_period_text(s->rows[i].period, period),
			    json_pack("[II]", (json_int_t)s->rows[i].in,
				    (json_int_t)s->rows[i].out)) < 0) {
			json_decref(rows);
			return NULL;
		}
	if (!s->node[0])
		return json_pack("{s:s,s:o}", "service", s->service, "bytes", rows);
	return json_pack("{s:s,s:s,s:i,s:o}", "node", s->node, "service", s->service, "tier",
		(int)s->tier, "bytes", rows);
}

char *traffic_file_text(const struct traffic_totals *l)
{
	json_t *series = json_array(), *root;
	char *text;

	for (size_t i = 0; i < l->n; i++)
		if (json_array_append_new(series, series_json(l->series[i])) < 0) {
			json_decref(series);
			return NULL;
		}
	root = json_pack("{s:i,s:o}", "version", TRAFFIC_FILE_VERSION, "series", series);
	text = root ? json_dumps(root, JSON_COMPACT) : NULL;
	json_decref(root);
	return text;
}

char *traffic_series_text(const struct traffic_series *s)
{
	json_t *o = series_json(s);
	char *text = o ? json_dumps(o, JSON_COMPACT) : NULL;

	json_decref(o);
	return text;
}

enum traffic_parse traffic_series_parse(struct span text, struct traffic_totals *l)
{
	json_error_t error;
	json_t *o = json_loadb((const char *)text.p, text.n, 0, &error);
	enum traffic_parse result = o ? parse_series(o, l) : failure_of(&error);

	json_decref(o);
	return result;
}

/* --- the cluster message --- */

enum { ROW_BYTES = 1 + 4 + 8 + 8 }; /* without the name */

static bool is_wanted(const struct traffic_cursor *at, uint32_t period)
{
	return period >= (traffic_is_month(period) ? traffic_month_of(at->since) : at->since);
}

size_t traffic_message_write(const struct traffic_totals *l, enum traffic_tier tier,
	struct traffic_cursor *at, uint8_t *buf, size_t size)
{
	struct wire_writer w = wire_write(buf, size);

	wire_put_u8(&w, TRAFFIC_MESSAGE_VERSION);
	wire_put_u8(&w, (uint8_t)tier);
	for (; at->series < l->n_local; at->series++, at->row = 0) {
		const struct traffic_series *s = l->series[at->series];
		struct span name = span_str(s->service);

		for (; at->row < s->n_rows; at->row++) {
			const struct traffic_row *row = &s->rows[at->row];

			if (!is_wanted(at, row->period))
				continue;
			if (wire_written(&w) + ROW_BYTES + name.n > size)
				return wire_written(&w);
			wire_put_u8(&w, (uint8_t)name.n);
			wire_put_bytes(&w, name);
			wire_put_u32(&w, row->period);
			wire_put_u64(&w, row->in);
			wire_put_u64(&w, row->out);
			name.n = 0; /* the next row repeats the service */
		}
	}
	return wire_written(&w);
}

/* Only validates the rows if `l` is NULL. */
static bool read_rows(struct wire_reader r, const char *node, struct traffic_totals *l)
{
	char service[TRAFFIC_NAME_SIZE] = "";

	while (wire_left(&r) > 0) {
		struct span name = wire_bytes(&r, wire_u8(&r));
		struct traffic_row row = {.period = wire_u32(&r)};
		struct traffic_series *s;

		row.in = wire_u64(&r);
		row.out = wire_u64(&r);
		if (r.failed || (name.n > 0 && !traffic_name_copy(name, service)) || !service[0] ||
			!traffic_period_is_valid(row.period))
			return false;
		s = l ? traffic_totals_series(l, node, service) : NULL;
		if (s)
			traffic_series_put(s, &row);
	}
	return true;
}

bool traffic_message_read(struct span message, const char *node, struct traffic_totals *l)
{
	struct wire_reader r = wire_read(message);
	uint8_t version = wire_u8(&r), tier = wire_u8(&r);
	char name[TRAFFIC_NAME_SIZE];
	struct traffic_series *head;

	if (r.failed || version != TRAFFIC_MESSAGE_VERSION || tier > TRAFFIC_TIER_PROXIED ||
		!traffic_name_copy(span_str(node), name) || !name[0] || !read_rows(r, name, NULL))
		return false;
	head = traffic_totals_series(l, name, "");
	if (!head)
		return true;
	head->tier = (enum traffic_tier)tier;
	return read_rows(r, name, l);
}
