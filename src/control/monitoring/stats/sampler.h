/* Samples the workers' counters once a second to derive rates, peaks, averages and counts since
 * `clear counters`. */
#ifndef CONTROL_MONITORING_STATS_SAMPLER_H
#define CONTROL_MONITORING_STATS_SAMPLER_H

#include "base/mono.h"
#include "control/backends/servers/servers.h"
#include "control/core/process.h"

#include <stdbool.h>
#include <stdint.h>

struct sampler_rate {
	uint64_t last;	   /* the counter at the last sample */
	uint64_t now, max; /* per second */
};

/* A moving average over about this many connections, in microseconds. */
enum { SAMPLER_WINDOW = 1024 };
struct sampler_average {
	uint64_t last_sum, last_count;
	uint64_t sum, count;
};

struct sampler_listener {
	struct sampler_rate sessions, connections, requests;
	uint32_t current_max;
};

struct sampler_backend {
	struct sampler_rate sessions;
	struct sampler_average queue, connect, first_byte, total; /* `queue` includes zero waits */
	uint32_t current_max, queue_max;
};

struct sampler_server {
	struct sampler_rate sessions;
	struct sampler_average connect, first_byte, total;
	uint32_t current_max;
};

struct sampler_process {
	struct sampler_rate connections, sessions, secured, bytes_out;
	unsigned idle_pct;	    /* of the workers, over the last second */
	uint64_t loop_delay_max_us; /* the longest worker loop iteration so far */
};

struct sampler_deps {
	const struct process *process;
	struct load *load;
	struct workers *workers;
	struct servers *servers;
};

struct sampler *sampler_new(const struct sampler_deps *deps);
void sampler_free(struct sampler *s);

/* Takes a sample. Call once a second. */
void sampler_tick(struct sampler *s, struct mono now);

/* Takes the current counters as the baseline, so that totals inherited in an upgrade do not
 * appear as a rate. */
void sampler_rebase(struct sampler *s);

/* Starts each listener and backend at zero whose slot has belonged to another one. Call it before the
 * workers get a new generation. */
void sampler_configure(struct sampler *s);

/* Starts a new server's counts at zero, even if its id is reused. */
void sampler_server_created(struct sampler *s, const struct server *srv);

/* Adds a deleted server's counts to its backend. */
void sampler_server_deleted(struct sampler *s, const struct server *srv);

/* Return the latest samples. Listeners and backends are indexed as in the configuration. */
const struct sampler_process *sampler_process(const struct sampler *s);
const struct sampler_listener *sampler_listener(const struct sampler *s, unsigned listener);
const struct sampler_backend *sampler_backend(const struct sampler *s, unsigned backend);
const struct sampler_server *sampler_server(const struct sampler *s, uint32_t id);

/* Return the last five minutes (recent.h) and the last hour (history.h). */
const struct recent *sampler_recent(const struct sampler *s);
struct history *sampler_history(struct sampler *s);

/* Returns the average, or 0 before the first connection. */
uint64_t sampler_average_us(const struct sampler_average *a);

/* Return totals since the last sampler_clear(). `offset` is as for workers_sum().
 * sampler_count_listeners() includes removed listeners. */
uint64_t sampler_count(const struct sampler *s, size_t offset);
uint64_t sampler_count_listeners(const struct sampler *s, size_t offset);
uint64_t sampler_count_listener(const struct sampler *s, unsigned listener, size_t offset);
uint64_t sampler_count_backend(const struct sampler *s, unsigned backend, size_t offset);
uint64_t sampler_count_server(const struct sampler *s, uint32_t id, size_t offset);

/* Returns the baselines that those totals subtract, for the upgrade handoff. */
struct counters *sampler_cleared(struct sampler *s);

/* Return one counter, or all, summed over a backend's deleted servers. */
uint64_t sampler_count_deleted(const struct sampler *s, unsigned backend, size_t offset_in_server);
struct counters_server *sampler_deleted(struct sampler *s, unsigned backend);

/* Resets the peaks, and with `all` the totals. The workers' counters and all gauges are
 * unaffected. */
void sampler_clear(struct sampler *s, bool all);

#endif
