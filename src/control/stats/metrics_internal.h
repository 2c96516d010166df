/* Shared by the metrics*.c files. Control thread only. */
#ifndef CONTROL_STATS_METRICS_INTERNAL_H
#define CONTROL_STATS_METRICS_INTERNAL_H

#include "control/stats/metrics.h"
#include "expo/expo.h"

/* The response being written. */
struct metrics_writer {
	const struct metrics_deps *deps;
	struct expo *out;
	enum expo_format format;
};

#define COUNTER(n, h)                                                                              \
	{                                                                                          \
		"aegislb_" n "_total", h, EXPO_COUNTER                                             \
	}
#define GAUGE(n, h)                                                                                \
	{                                                                                          \
		"aegislb_" n, h, EXPO_GAUGE                                                        \
	}
#define HISTOGRAM(n, h)                                                                            \
	{                                                                                          \
		"aegislb_" n, h, EXPO_HISTOGRAM                                                    \
	}

static inline struct expo_label label(const char *name, const char *value)
{
	return (struct expo_label){name, span_str(value)};
}

static inline void family(struct metrics_writer *w, const struct expo_family *f)
{
	expo_family(w->out, f, w->format);
}

static inline void plain(struct metrics_writer *w, const struct expo_family *f, uint64_t v)
{
	family(w, f);
	expo_sample_u64(w->out, f, NULL, 0, v);
}

/* Each function writes one or more complete metric families. */
void metrics_write_process(struct metrics_writer *w);
void metrics_write_dns(struct metrics_writer *w);
void metrics_write_alerts(struct metrics_writer *w);
void metrics_write_problems(struct metrics_writer *w);
void metrics_write_anycast(struct metrics_writer *w);
void metrics_write_redis(struct metrics_writer *w);
void metrics_write_certificates(struct metrics_writer *w);
void metrics_write_acme(struct metrics_writer *w);
void metrics_write_workers(struct metrics_writer *w);
void metrics_write_interfaces(struct metrics_writer *w);
void metrics_write_cluster(struct metrics_writer *w);

#endif
