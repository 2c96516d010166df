/*
 * A growing string buffer, with writers for HAProxy's CSV, Prometheus and OpenMetrics text, and
 * escaped log fields. Allocation failure is sticky: write everything, then check `failed` once.
 *
 *         struct expo e;
 *         expo_init(&e);
 *         expo_str(&e, "hello "); expo_log_word(&e, span_str(name));
 *         if (!e.failed) send(e.buf, e.len);
 *         expo_release(&e);
 */
#ifndef EXPO_EXPO_H
#define EXPO_EXPO_H

#include "base/span.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct expo {
	char *buf; /* not NUL-terminated; NULL until the first write */
	size_t len;
	bool failed;
	size_t _room;
};

void expo_init(struct expo *e);
void expo_release(struct expo *e);
void expo_clear(struct expo *e); /* empties the buffer and keeps its memory */

/* Makes room for n more bytes. Returns false if this or an earlier allocation failed. */
bool expo_reserve(struct expo *e, size_t n);

/* Appends bytes. Inline, because a metrics scrape makes about 100,000 calls. */
static inline void expo_span(struct expo *e, struct span s)
{
	if ((e->_room - e->len < s.n || e->failed) && !expo_reserve(e, s.n))
		return;
	if (s.n > 0)
		memcpy(e->buf + e->len, s.p, s.n);
	e->len += s.n;
}

static inline void expo_char(struct expo *e, char c)
{
	expo_span(e, span_of(&c, 1));
}

static inline void expo_str(struct expo *e, const char *s)
{
	expo_span(e, span_str(s));
}

void expo_u64(struct expo *e, uint64_t v);
void expo_fmt(struct expo *e, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void expo_vfmt(struct expo *e, const char *fmt, va_list ap) __attribute__((format(printf, 2, 0)));

/*
 * Append client input to a log line, so that it cannot split or forge one: control bytes, non-ASCII
 * bytes, quotes and backslashes become \xNN. expo_log_word() also escapes spaces and writes "-" for
 * an empty string. expo_log_quoted() adds the enclosing quotes.
 */
void expo_log_word(struct expo *e, struct span s);
void expo_log_quoted(struct expo *e, struct span s);

/*
 * Append one CSV cell and a comma. A cell is quoted only if it has a comma, quote or line break.
 * Rows end with a trailing comma, as in HAProxy's `show stat`.
 */
void expo_csv_text(struct expo *e, struct span s);
void expo_csv_blank(struct expo *e);
void expo_csv_end(struct expo *e);

/* Metrics. EXPO_PROMETHEUS is text format 0.0.4, EXPO_OPENMETRICS is OpenMetrics 1.0; they differ
 * in the family name of counters, in the escaping of help texts, and in the closing line. */
enum expo_format { EXPO_PROMETHEUS, EXPO_OPENMETRICS };
enum expo_type { EXPO_COUNTER, EXPO_GAUGE, EXPO_HISTOGRAM };

/* A metric family. The name must be valid, and a counter's must end with "_total". */
struct expo_family {
	const char *name;
	const char *help;
	enum expo_type type;
};

struct expo_label {
	const char *name;
	struct span value; /* escaped on output */
};

/* Writes the HELP and TYPE lines. Call it once per family, before the samples. */
void expo_family(struct expo *e, const struct expo_family *f, enum expo_format format);
void expo_sample_u64(struct expo *e, const struct expo_family *f, const struct expo_label *labels,
	size_t n_labels, uint64_t v);

/* Writes a sample in seconds, given microseconds: 1500000 becomes "1.5". */
void expo_sample_seconds(struct expo *e, const struct expo_family *f,
	const struct expo_label *labels, size_t n_labels, uint64_t us);

/* counts[i] covers (bounds[i-1], bounds[i]] and is not cumulative; counts[n] is the overflow. */
struct expo_histogram {
	const double *bounds; /* ascending */
	const uint64_t *counts;
	size_t n;
	double sum;
};

void expo_sample_histogram(struct expo *e, const struct expo_family *f,
	const struct expo_label *labels, size_t n_labels, const struct expo_histogram *h);

/* Writes the "# EOF" line if the format has one. */
void expo_metrics_end(struct expo *e, enum expo_format format);

#endif
