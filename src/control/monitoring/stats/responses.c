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

static json_t *row_json(const char *backend, const struct server *s, const struct recent_counts *c)
{
	json_t *classes = json_object(), *codes = json_object(), *latency = json_null();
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
	return json_pack("{s:s,s:s?,s:I,s:I,s:o,s:o,s:o,s:o*,s:o*}", "backend", backend, "server",
		s ? s->name : NULL, "finished", (json_int_t)c->finished, "failed",
		(json_int_t)c->failed, "classes", classes, "codes", codes, "first_byte_ms", latency,
		"abandoned", s ? json_integer((json_int_t)c->abandoned) : NULL, "outlier",
		s ? outlier_report_json(s) : NULL);
}

bool responses_next(const struct subsystems *deps, struct responses_cursor *at, struct textbuf *out)
{
	const struct recent *recent = sampler_recent(deps->sampler);
	const struct server *s = NULL;
	const struct backend *b;
	struct recent_counts c;

	if (!at->begun && !at->json)
		textbuf_str(out, "# last 5 minutes\n");
	if (at->backend < servers_backends(deps->servers) &&
		at->row > servers_backend(deps->servers, at->backend)->n_servers) {
		at->backend++;
		at->row = 0;
	}
	if (at->backend >= servers_backends(deps->servers)) {
		textbuf_str(out, !at->json ? "" : at->begun ? "]" : "[]");
		return false;
	}
	b = servers_backend(deps->servers, at->backend);
	if (at->row > 0) {
		s = b->servers[at->row - 1];
		recent_server(recent, s, &c);
	} else {
		recent_backend(recent, b, &c);
	}
	if (at->json) {
		textbuf_char(out, at->begun ? ',' : '[');
		json_write(out, row_json(b->conf->name, s, &c), JSON_REAL_PRECISION(8));
	} else {
		textbuf_fmt(out, "%s%s%s: ", b->conf->name, s ? "/" : "", s ? s->name : "");
		responses_summary(&c, out);
		textbuf_char(out, '\n');
	}
	at->begun = true;
	at->row++;
	return true;
}
