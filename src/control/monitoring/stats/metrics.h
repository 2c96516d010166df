/* Prometheus and OpenMetrics output (doc/metrics.md). It is streamed, because thousands of
 * servers produce tens of megabytes. No label value comes from a client. */
#ifndef CONTROL_MONITORING_STATS_METRICS_H
#define CONTROL_MONITORING_STATS_METRICS_H

#include "control/core/metrics_writer.h"
#include "control/core/subsystems.h"

/* Set `format` and zero the rest. */
struct metrics_cursor {
	enum textbuf_format format;
	size_t subsystem;
	size_t part, backend,
		server; /* part 0 has the subsystems, and the others one family each */
	uint32_t generation;
	uint16_t slot; /* finds the current backend again after a reload */
};

/* Writes the next samples. Returns false when the output is complete. */
bool metrics_next(const struct subsystems *deps, struct metrics_cursor *at, struct textbuf *out);

/* Each function writes one or more complete metric families. */
void metrics_write_process(struct metrics_writer *w);
void metrics_write_traffic(struct metrics_writer *w);
void metrics_write_problems(struct metrics_writer *w);
void metrics_write_workers(struct metrics_writer *w);
void metrics_write_interfaces(struct metrics_writer *w);
void metrics_write_cluster(struct metrics_writer *w);

#endif
