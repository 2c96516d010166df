#include "expo/expo.h"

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
static struct span family_name(const struct expo_family *f, enum expo_format format)
{
	struct span name = span_str(f->name);

	if (format == EXPO_OPENMETRICS && f->type == EXPO_COUNTER && ends_with_total(name))
		name.n -= sizeof(total) - 1;
	return name;
}

/*
 * Escapes backslashes and newlines, and quotes if asked. Prometheus help strings must not have
 * escaped quotes. Invalid UTF-8, as in a file name, is escaped too, because a scraper would reject
 * the whole page.
 */
static void escape(struct expo *e, struct span s, bool quotes)
{
	size_t run = 0, i = 0;

	while (i < s.n) {
		size_t n = utf8_length(span_of(s.p + i, s.n - i));
		char c = (char)s.p[i];

		if (n > 0 && c != '\n' && c != '\\' && !(quotes && c == '"')) {
			i += n;
			continue;
		}
		expo_span(e, span_of(s.p + run, i - run));
		if (n == 0)
			expo_fmt(e, "\\\\x%02x", s.p[i]);
		else
			expo_fmt(e, "\\%c", c == '\n' ? 'n' : c);
		run = ++i;
	}
	if (run < s.n)
		expo_span(e, span_of(s.p + run, s.n - run));
}

void expo_family(struct expo *e, const struct expo_family *f, enum expo_format format)
{
	static const char *const types[] = {"counter", "gauge", "histogram"};
	struct span name = family_name(f, format);

	expo_str(e, "# HELP ");
	expo_span(e, name);
	expo_char(e, ' ');
	escape(e, span_str(f->help), format == EXPO_OPENMETRICS);
	expo_str(e, "\n# TYPE ");
	expo_span(e, name);
	expo_fmt(e, " %s\n", types[f->type]);
}

/* Writes the shortest decimal form that parses back to the same double. */
static void number(struct expo *e, double v)
{
	char text[32];

	if (isinf(v)) {
		expo_str(e, "+Inf");
		return;
	}
	for (int digits = 6; digits <= 17; digits++) {
		snprintf(text, sizeof(text), "%.*g", digits, v);
		if (strtod(text, NULL) == v)
			break;
	}
	expo_str(e, text);
}

struct series {
	const char *name;
	const struct expo_label *labels;
	size_t n_labels;
};

/* Writes a sample's name and labels. `le` is a histogram bucket's bound, or NULL. */
static void series(struct expo *e, const struct series *s, const char *suffix, const double *le)
{
	char before = '{';

	expo_str(e, s->name);
	expo_str(e, suffix);
	for (size_t i = 0; i < s->n_labels; i++) {
		expo_char(e, before);
		expo_str(e, s->labels[i].name);
		expo_str(e, "=\"");
		escape(e, s->labels[i].value, true);
		expo_char(e, '"');
		before = ',';
	}
	if (le) {
		expo_char(e, before);
		expo_str(e, "le=\"");
		number(e, *le);
		expo_char(e, '"');
		before = ',';
	}
	expo_str(e, before == ',' ? "} " : " ");
}

static void value_u64(struct expo *e, uint64_t v)
{
	expo_u64(e, v);
	expo_char(e, '\n');
}

void expo_sample_u64(struct expo *e, const struct expo_family *f, const struct expo_label *labels,
	size_t n_labels, uint64_t v)
{
	series(e, &(struct series){f->name, labels, n_labels}, "", NULL);
	value_u64(e, v);
}

/* Writes microseconds as seconds, in exact integer arithmetic. */
static void value_seconds(struct expo *e, uint64_t us)
{
	char digits[6];
	size_t n = sizeof(digits);

	expo_u64(e, us / 1000000);
	for (uint64_t rest = us % 1000000, i = n; i > 0; rest /= 10)
		digits[--i] = (char)('0' + rest % 10);
	while (n > 0 && digits[n - 1] == '0')
		n--;
	if (n > 0) {
		expo_char(e, '.');
		expo_span(e, span_of(digits, n));
	}
	expo_char(e, '\n');
}

void expo_sample_seconds(struct expo *e, const struct expo_family *f,
	const struct expo_label *labels, size_t n_labels, uint64_t us)
{
	series(e, &(struct series){f->name, labels, n_labels}, "", NULL);
	value_seconds(e, us);
}

void expo_sample_histogram(struct expo *e, const struct expo_family *f,
	const struct expo_label *labels, size_t n_labels, const struct expo_histogram *h)
{
	const struct series s = {f->name, labels, n_labels};
	const double above = INFINITY;
	uint64_t count = 0;

	for (size_t i = 0; i <= h->n; i++) {
		count += h->counts[i];
		series(e, &s, "_bucket", i < h->n ? &h->bounds[i] : &above);
		value_u64(e, count);
	}
	series(e, &s, "_sum", NULL);
	number(e, h->sum);
	expo_char(e, '\n');
	series(e, &s, "_count", NULL);
	value_u64(e, count);
}

void expo_metrics_end(struct expo *e, enum expo_format format)
{
	if (format == EXPO_OPENMETRICS)
		expo_str(e, "# EOF\n");
}
