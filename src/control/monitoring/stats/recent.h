/* Status codes, failures and latency of each backend and server during the last four to five
 * minutes. Computed as the difference between the counters and a copy taken once a minute. */
#ifndef CONTROL_MONITORING_STATS_RECENT_H
#define CONTROL_MONITORING_STATS_RECENT_H

#include "control/backends/servers/servers.h"

struct recent;
struct sampler_deps;

struct recent_counts {
	uint64_t finished; /* requests or connections; for a server also failed connects */
	uint64_t failed;
	uint64_t harmless;  /* those of `failed` that raise no problem */
	uint64_t dropped;   /* those of `failed` that the server closed without a response */
	uint64_t abandoned; /* only for a server */
	uint64_t classes[COUNTERS_STATUS_CLASSES];
	uint64_t codes[COUNTERS_CODES];
	uint64_t first_byte[COUNTERS_BUCKETS];
};

/* Borrows `deps`. */
struct recent *recent_new(const struct sampler_deps *deps);
void recent_free(struct recent *r);

/* Call once a second. */
void recent_tick(struct recent *r, struct mono now);

/* Restart the window of everything, of one backend or of one server. */
void recent_reset(struct recent *r);
void recent_reset_backend(struct recent *r, uint32_t slot);
void recent_reset_server(struct recent *r, uint32_t id);

void recent_backend(const struct recent *r, const struct backend *b, struct recent_counts *ret);
void recent_server(const struct recent *r, const struct server *s, struct recent_counts *ret);

/* Counts the responses that aegislb has made without a backend, such as redirects. */
void recent_own(const struct recent *r, struct recent_counts *ret);

uint64_t recent_samples(const uint64_t buckets[COUNTERS_BUCKETS]);

/* Estimates a percentile by linear interpolation, as Prometheus does. Returns 0 without samples. */
uint64_t recent_percentile_us(const uint64_t buckets[COUNTERS_BUCKETS], unsigned percent);

#endif
