/* Writes metric families, for the `metrics` hook of a subsystem. */
#ifndef CONTROL_CORE_METRICS_WRITER_H
#define CONTROL_CORE_METRICS_WRITER_H

#include "textbuf/textbuf.h"

/* The response being written. */
struct metrics_writer {
	const struct subsystems *deps;
	struct textbuf *out;
	enum textbuf_format format;
};

#define COUNTER(n, h)                                                                              \
	{                                                                                          \
		"aegislb_" n "_total", h, TEXTBUF_COUNTER                                          \
	}
#define GAUGE(n, h)                                                                                \
	{                                                                                          \
		"aegislb_" n, h, TEXTBUF_GAUGE                                                     \
	}
#define HISTOGRAM(n, h)                                                                            \
	{                                                                                          \
		"aegislb_" n, h, TEXTBUF_HISTOGRAM                                                 \
	}

static inline struct textbuf_label label(const char *name, const char *value)
{
	return (struct textbuf_label){name, span_str(value)};
}

static inline void family(struct metrics_writer *w, const struct textbuf_family *f)
{
	textbuf_family(w->out, f, w->format);
}

static inline void plain(struct metrics_writer *w, const struct textbuf_family *f, uint64_t v)
{
	family(w, f);
	textbuf_sample_u64(w->out, f, NULL, 0, v);
}

/* Writes a sample with one label. */
static inline void sample(struct metrics_writer *w, const struct textbuf_family *f,
	const char *name, const char *value, uint64_t v)
{
	textbuf_sample_u64(w->out, f, (struct textbuf_label[]){label(name, value)}, 1, v);
}

#endif
