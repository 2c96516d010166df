/* Prometheus and OpenMetrics output (doc/metrics.md). It is streamed, because thousands of
 * servers produce tens of megabytes. No label value comes from a client. */
#ifndef CONTROL_STATS_METRICS_H
#define CONTROL_STATS_METRICS_H

#include "textbuf/textbuf.h"

struct metrics_deps {
	const struct process *process;
	struct workers *workers;
	struct load *load;
	struct cluster *cluster;
	struct notifier *notifier; /* NULL without a cluster */
	struct servers *servers;
	struct shared_health *shared_health;
	struct bans *bans;
	struct alerts *alerts;	     /* may be NULL */
	struct vip *vip;	     /* NULL without VIPs */
	struct anycast *anycast;     /* may be NULL */
	const struct mirror *mirror; /* may be NULL */
	struct certificates *certificates;
	const struct acme *acme;	       /* may be NULL */
	struct resolver *resolver;	       /* may be NULL */
	const struct problem_source *problems; /* may be NULL */
};

/* Set `format` and zero the rest. */
struct metrics_cursor {
	enum textbuf_format format;
	size_t part, backend, server;
	uint32_t generation;
	uint16_t slot; /* finds the current backend again after a reload */
};

/* Writes the next samples. Returns false when the output is complete. */
bool metrics_next(const struct metrics_deps *deps, struct metrics_cursor *at, struct textbuf *out);

#endif
