/*
 * A growing string buffer, with writers for HAProxy's CSV, Prometheus and OpenMetrics text, and
 * escaped log fields. Allocation failure is sticky: write everything, then check `failed` once.
 *
 *         struct textbuf e = {0};
 *         textbuf_str(&e, "hello "); textbuf_log_word(&e, span_str(name));
 *         if (!e.failed) send(e.buf, e.len);
 *         textbuf_release(&e);
 */
#ifndef TEXTBUF_TEXTBUF_H
#define TEXTBUF_TEXTBUF_H

#include "base/span.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A zeroed buffer is empty. */
struct textbuf {
	char *buf; /* not NUL-terminated; NULL until the first write */
	size_t len;
	bool failed;
	size_t _room;
};

void textbuf_release(struct textbuf *e);
void textbuf_clear(struct textbuf *e); /* empties the buffer and keeps its memory */

/* Makes room for n more bytes. Returns false if this or an earlier allocation failed. */
bool textbuf_reserve(struct textbuf *e, size_t n);

/* Appends bytes. Inline, because a metrics scrape makes about 100,000 calls. */
static inline void textbuf_span(struct textbuf *e, struct span s)
{
	if ((e->_room - e->len < s.n || e->failed) && !textbuf_reserve(e, s.n))
		return;
	if (s.n > 0)
		memcpy(e->buf + e->len, s.p, s.n);
	e->len += s.n;
}

static inline void textbuf_char(struct textbuf *e, char c)
{
	textbuf_span(e, span_of(&c, 1));
}

static inline void textbuf_str(struct textbuf *e, const char *s)
{
	textbuf_span(e, span_str(s));
}

/* Appends bytes, and then a NUL that `len` does not count. */
void textbuf_terminated(struct textbuf *e, struct span s);

void textbuf_u64(struct textbuf *e, uint64_t v);
void textbuf_size(struct textbuf *e, uint64_t bytes); /* a column of 11 characters: "     1.2 kB" */
void textbuf_fmt(struct textbuf *e, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void textbuf_vfmt(struct textbuf *e, const char *fmt, va_list ap)
	__attribute__((format(printf, 2, 0)));

/*
 * Append client input to a log line, so that it cannot split or forge one: control bytes, non-ASCII
 * bytes, quotes and backslashes become \xNN. textbuf_log_word() also escapes spaces and writes "-" for
 * an empty string. textbuf_log_quoted() adds the enclosing quotes.
 */
void textbuf_log_word(struct textbuf *e, struct span s);
void textbuf_log_quoted(struct textbuf *e, struct span s);

/* For a line of many fields: reserve room for all of them, write from buf + len on, and pass the end
 * to textbuf_end_at(). Each writer returns the end of its text. */
enum { TEXTBUF_U64_MAX = 20, TEXTBUF_ESCAPE_BYTES = 4, TEXTBUF_ESCAPE_SPARE = 16 };

static inline char *textbuf_put_u64(char *to, uint64_t v)
{
	char *end = to + 1;

	for (uint64_t power = 1, tenth = v / 10; power <= tenth; power *= 10)
		end++;
	for (char *at = end; v >= 10; v /= 10)
		*--at = (char)('0' + v % 10);
	*to = (char)('0' + v);
	return end;
}

/* Needs TEXTBUF_ESCAPE_BYTES of room for each byte, and TEXTBUF_ESCAPE_SPARE more. */
char *textbuf_put_log_word(char *to, struct span s);

static inline void textbuf_end_at(struct textbuf *e, const char *end)
{
	e->len = (size_t)(end - e->buf);
}

/*
 * Append one CSV cell and a comma. A cell is quoted only if it has a comma, quote or line break.
 * Rows end with a trailing comma, as in HAProxy's `show stat`.
 */
void textbuf_csv_text(struct textbuf *e, struct span s);
void textbuf_csv_blank(struct textbuf *e);
void textbuf_csv_end(struct textbuf *e);

/* Metrics. TEXTBUF_PROMETHEUS is text format 0.0.4, TEXTBUF_OPENMETRICS is OpenMetrics 1.0; they differ
 * in the family name of counters, in the escaping of help texts, and in the closing line. */
enum textbuf_format { TEXTBUF_PROMETHEUS, TEXTBUF_OPENMETRICS };
enum textbuf_type { TEXTBUF_COUNTER, TEXTBUF_GAUGE, TEXTBUF_HISTOGRAM };

/* A metric family. The name must be valid, and a counter's must end with "_total". */
struct textbuf_family {
	const char *name;
	const char *help;
	enum textbuf_type type;
};

struct textbuf_label {
	const char *name;
	struct span value; /* escaped on output */
};

/* Writes the HELP and TYPE lines. Call it once per family, before the samples. */
void textbuf_family(struct textbuf *e, const struct textbuf_family *f, enum textbuf_format format);
void textbuf_sample_u64(struct textbuf *e, const struct textbuf_family *f,
	const struct textbuf_label *labels, size_t n_labels, uint64_t v);

/* Writes a sample in seconds, given microseconds: 1500000 becomes "1.5". */
void textbuf_sample_seconds(struct textbuf *e, const struct textbuf_family *f,
	const struct textbuf_label *labels, size_t n_labels, uint64_t us);

/* counts[i] covers (bounds[i-1], bounds[i]] and is not cumulative; counts[n] is the overflow. */
struct textbuf_histogram {
	const double *bounds; /* ascending */
	const uint64_t *counts;
	size_t n;
	double sum;
};

void textbuf_sample_histogram(struct textbuf *e, const struct textbuf_family *f,
	const struct textbuf_label *labels, size_t n_labels, const struct textbuf_histogram *h);

/* Writes the "# EOF" line if the format has one. */
void textbuf_metrics_end(struct textbuf *e, enum textbuf_format format);

#endif
