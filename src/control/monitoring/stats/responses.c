#include "control/monitoring/stats/responses.h"

#include "control/core/json.h"
#include "control/monitoring/stats/outlier_report.h"
#include "control/monitoring/stats/sampler.h"

#include <inttypes.h>
#include <stdio.h>

static double percentile_ms(const struct recent_counts *c, unsigned percent)
{
	return (double)recent_percentile_us(c->first_byte, percent) / 1000;
}

static void write_codes(const struct recent_counts *c, unsigned class, struct textbuf *out)
{
	bool any = false;

	for (unsigned i = 0; i < COUNTERS_CODES; i++) {
		if (counters_codes[i] / 100u != class + 1 || c->codes[i] == 0)
			continue;
		textbuf_fmt(
			out, "%s%u: %" PRIu64, any ? ", " : " (", counters_codes[i], c->codes[i]);
		any = true;
	}
	textbuf_str(out, any ? ")" : "");
}

void responses_summary(const struct recent_counts *c, struct textbuf *out)
{
	const char *separator = "; ";

	textbuf_fmt(out, "%" PRIu64 " finished, %" PRIu64 " failed", c->finished, c->failed);
	for (unsigned class = 0; class < COUNTERS_STATUS_CLASSES; class ++) {
		if (c->classes[class] == 0)
			continue;
		textbuf_fmt(out, "%s%uxx %" PRIu64, separator, class + 1, c->classes[class]);
		write_codes(c, class, out);
		separator = ", ";
	}
	if (recent_samples(c->first_byte) > 0)
		textbuf_fmt(out, "; first byte p50 %.1f ms, p95 %.1f ms, p99 %.1f ms",
			percentile_ms(c, 50), percentile_ms(c, 95), percentile_ms(c, 99));
	if (c->abandoned > 0)
		textbuf_fmt(out, "; %" PRIu64 " abandoned by clients", c->abandoned);
}

struct row {
	const char *backend;
	const struct server *server; /* NULL: the whole backend */
	struct recent_counts counts;
	bool is_opaque; /* this node relays the connections without reading the responses */
	json_t *nodes;	/* the members that read them instead */
};

static json_t *row_json(const struct row *row)
{
	json_t *classes = json_object(), *codes = json_object(), *latency = json_null();
	const struct recent_counts *c = &row->counts;
	const struct server *s = row->server;
	char key[16];

	for (unsigned i = 0; i < COUNTERS_STATUS_CLASSES; i++) {
		snprintf(key, sizeof(key), "%uxx", i + 1);
		json_object_set_new(classes, key, json_integer((json_int_t)c->classes[i]));
	}
	for (unsigned i = 0; i < COUNTERS_CODES; i++) {
		snprintf(key, sizeof(key), "%u", counters_codes[i]);
		if (c->codes[i] > 0)
			json_object_set_new(codes, key, json_integer((json_int_t)c->codes[i]));
	}
	if (recent_samples(c->first_byte) > 0)
		latency = json_pack("{s:f,s:f,s:f}", "p50", percentile_ms(c, 50), "p95",
			percentile_ms(c, 95), "p99", percentile_ms(c, 99));
	return json_pack("{s:s,s:s?,s:I,s:I,s:o,s:o,s:o,s:o*,s:o*,s:b,s:O}", "backend",
		row->backend, "server", s ? s->name : NULL, "finished", (json_int_t)c->finished,
		"failed", (json_int_t)c->failed, "classes", classes, "codes", codes,
		"first_byte_ms", latency, "abandoned",
		s ? json_integer((json_int_t)c->abandoned) : NULL, "outlier",
		s ? outlier_report_json(s) : NULL, "has_codes", !row->is_opaque, "codes_on",
		row->nodes);
}

static void row_text(const struct row *row, struct textbuf *out)
{
	textbuf_fmt(out, "%s%s%s: ", row->backend, row->server ? "/" : "",
		row->server ? row->server->name : "");
	responses_summary(&row->counts, out);
	for (size_t i = 0; i < json_array_size(row->nodes); i++)
		textbuf_fmt(out, "%s%s", i > 0 ? ", " : "; the status codes are on ",
			json_string_value(json_array_get(row->nodes, i)));
	textbuf_char(out, '\n');
}

/* Adds the member that runs this server, if there is one and the list lacks it. */
static void add_node(json_t *nodes, const struct snapshot *v, const struct server *s)
{
	uint8_t tag = v ? snapshot_directory_tag(v->directory, &s->addr) : 0;
	const char *name = s->member ? s->name : tag ? v->directory->nodes[tag] : NULL;

	for (size_t i = 0; name && i < json_array_size(nodes); i++)
		if (text_eq(json_string_value(json_array_get(nodes, i)), name))
			return;
	if (name)
		json_array_append_new(nodes, json_string(name));
}

/* Reads the row of a backend, or of its server `s`. */
static void read_row(const struct subsystems *deps, const struct backend *b, const struct server *s,
	struct row *row)
{
	const struct snapshot *v = servers_snapshot(deps->servers);

	row->backend = b->conf->name;
	row->server = s;
	if (s)
		recent_server(sampler_recent(deps->sampler), s, &row->counts);
	else
		recent_backend(sampler_recent(deps->sampler), b, &row->counts);
	row->is_opaque = !b->http_routes;
	for (unsigned i = 0; i < COUNTERS_STATUS_CLASSES;
		i++) /* a forward_auth service has no route either */
		row->is_opaque &= row->counts.classes[i] == 0;
	for (size_t i = 0; row->is_opaque && i < (s ? 1 : b->n_servers); i++)
		add_node(row->nodes, v, s ? s : b->servers[i]);
}

static void write_row(struct responses_cursor *at, const struct row *row, struct textbuf *out)
{
	if (at->json) {
		textbuf_char(out, at->begun ? ',' : '[');
		json_write(out, row_json(row), JSON_REAL_PRECISION(8));
	} else {
		row_text(row, out);
	}
	at->begun = true;
	at->row++;
}

bool responses_next(const struct subsystems *deps, struct responses_cursor *at, struct textbuf *out)
{
	struct row row = {.backend = "(aegislb)", .nodes = json_array()};
	bool is_last;

	if (!at->begun && !at->json)
		textbuf_str(out, "# last 5 minutes\n");
	if (at->backend < servers_backends(deps->servers) &&
		at->row > servers_backend(deps->servers, at->backend)->n_servers) {
		at->backend++;
		at->row = 0;
	}
	is_last = at->backend >= servers_backends(deps->servers);
	if (is_last) {
		recent_own(sampler_recent(deps->sampler), &row.counts);
	} else {
		const struct backend *b = servers_backend(deps->servers, at->backend);

		read_row(deps, b, at->row > 0 ? b->servers[at->row - 1] : NULL, &row);
	}
	if (!is_last || row.counts.finished > 0)
		write_row(at, &row, out);
	if (is_last && at->json)
		textbuf_str(out, at->begun ? "]" : "[]");
	json_decref(row.nodes);
	return !is_last;
}
