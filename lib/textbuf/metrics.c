#include "textbuf/textbuf.h"

#include "base/utf8.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

static const char total[] = "_total";

static bool ends_with_total(struct span name)
{
	size_t n = sizeof(total) - 1;

	return name.n > n && memcmp(name.p + name.n - n, total, n) == 0;
}

/* Returns the family name. OpenMetrics omits a counter's "_total" suffix here. */
static struct span family_name(const struct textbuf_family *f, enum textbuf_format format)
{
	struct span name = span_str(f->name);

	if (format == TEXTBUF_OPENMETRICS && f->type == TEXTBUF_COUNTER && ends_with_total(name))
		name.n -= sizeof(total) - 1;
	return name;
}

/*
 * Escapes backslashes and newlines, and quotes if asked. Prometheus help strings must not have
 * escaped quotes. Invalid UTF-8, as in a file name, is escaped too, because a scraper would reject
 * the whole page.
 */
static void escape(struct textbuf *e, struct span s, bool quotes)
{
	size_t run = 0, i = 0;

	while (i < s.n) {
		size_t n = s.p[i] < 0x80 ? 1 : utf8_length(span_of(s.p + i, s.n - i));
		char c = (char)s.p[i];

		if (n > 0 && c != '\n' && c != '\\' && !(quotes && c == '"')) {
			i += n;
			continue;
		}
		textbuf_span(e, span_of(s.p + run, i - run));
		if (n == 0)
			textbuf_fmt(e, "\\\\x%02x", s.p[i]);
		else
			textbuf_fmt(e, "\\%c", c == '\n' ? 'n' : c);
		run = ++i;
	}
	if (run < s.n)
		textbuf_span(e, span_of(s.p + run, s.n - run));
}

void textbuf_family(struct textbuf *e, const struct textbuf_family *f, enum textbuf_format format)
{
	static const char *const types[] = {"counter", "gauge", "histogram"};
	struct span name = family_name(f, format);

	textbuf_str(e, "# HELP ");
	textbuf_span(e, name);
	textbuf_char(e, ' ');
	escape(e, span_str(f->help), format == TEXTBUF_OPENMETRICS);
	textbuf_str(e, "\n# TYPE ");
	textbuf_span(e, name);
	textbuf_fmt(e, " %s\n", types[f->type]);
}

/* Writes microseconds as seconds, in exact integer arithmetic. */
static void seconds(struct textbuf *e, uint64_t us)
{
	char digits[6];
	size_t n = sizeof(digits);

	textbuf_u64(e, us / 1000000);
	for (uint64_t rest = us % 1000000, i = n; i > 0; rest /= 10)
		digits[--i] = (char)('0' + rest % 10);
	while (n > 0 && digits[n - 1] == '0')
		n--;
	if (n > 0) {
		textbuf_char(e, '.');
		textbuf_span(e, span_of(digits, n));
	}
}

/* Writes the shortest decimal form that parses back to the same double. */
static void number(struct textbuf *e, double v)
{
	/* %g uses no exponent in this range, so whole microseconds need no printf. */
	uint64_t us = v >= 1e-4 && v < 1e6 ? (uint64_t)(v * 1e6 + 0.5) : 0;
	char text[32];

	if ((double)us / 1e6 == v) {
		seconds(e, us);
		return;
	}
	if (isinf(v)) {
		textbuf_str(e, "+Inf");
		return;
	}
	for (int digits = 6; digits <= 17; digits++) {
		snprintf(text, sizeof(text), "%.*g", digits, v);
		if (strtod(text, NULL) == v)
			break;
	}
	textbuf_str(e, text);
}

struct series {
	const char *name;
	const struct textbuf_label *labels;
	size_t n_labels;
};

/* Writes a sample's name and labels, without the closing brace. */
static void series_start(struct textbuf *e, const struct series *s, const char *suffix)
{
	textbuf_str(e, s->name);
	textbuf_str(e, suffix);
	for (size_t i = 0; i < s->n_labels; i++) {
		textbuf_char(e, i == 0 ? '{' : ',');
		textbuf_str(e, s->labels[i].name);
		textbuf_str(e, "=\"");
		escape(e, s->labels[i].value, true);
		textbuf_char(e, '"');
	}
}

/* Writes all that precedes a sample's value. */
static void series(struct textbuf *e, const struct series *s, const char *suffix)
{
	series_start(e, s, suffix);
	if (s->n_labels > 0)
		textbuf_char(e, '}');
	textbuf_char(e, ' ');
}

static void value_u64(struct textbuf *e, uint64_t v)
{
	textbuf_u64(e, v);
	textbuf_char(e, '\n');
}

void textbuf_sample_u64(struct textbuf *e, const struct textbuf_family *f,
	const struct textbuf_label *labels, size_t n_labels, uint64_t v)
{
	series(e, &(struct series){f->name, labels, n_labels}, "");
	value_u64(e, v);
}

void textbuf_sample_seconds(struct textbuf *e, const struct textbuf_family *f,
	const struct textbuf_label *labels, size_t n_labels, uint64_t us)
{
	series(e, &(struct series){f->name, labels, n_labels}, "");
	seconds(e, us);
	textbuf_char(e, '\n');
}

void textbuf_sample_histogram(struct textbuf *e, const struct textbuf_family *f,
	const struct textbuf_label *labels, size_t n_labels, const struct textbuf_histogram *h)
{
	const struct series s = {f->name, labels, n_labels};
	size_t start = e->len, length;
	uint64_t count = 0;

	series_start(e, &s, "_bucket");
	textbuf_str(e, n_labels > 0 ? ",le=\"" : "{le=\"");
	length = e->len - start;
	for (size_t i = 0; i <= h->n; i++) {
		/* Copies the start of the first line. Reserving first keeps it from moving. */
		if (i > 0 && textbuf_reserve(e, length))
			textbuf_span(e, span_of(e->buf + start, length));
		number(e, i < h->n ? h->bounds[i] : INFINITY);
		textbuf_str(e, "\"} ");
		count += h->counts[i];
		value_u64(e, count);
	}
	series(e, &s, "_sum");
	number(e, h->sum);
	textbuf_char(e, '\n');
	series(e, &s, "_count");
	value_u64(e, count);
}

void textbuf_metrics_end(struct textbuf *e, enum textbuf_format format)
{
	if (format == TEXTBUF_OPENMETRICS)
		textbuf_str(e, "# EOF\n");
}
