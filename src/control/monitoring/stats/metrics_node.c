/* The metrics of this node itself: its process, threads and interfaces. */
#include "control/monitoring/stats/metrics.h"

#include "base/build.h"
#include "config-build.h"
#include "control/backends/health/shared_health.h"
#include "control/core/workers/workers.h"
#include "control/security/bans/bans.h"
#include "log/log.h"

#include <inttypes.h>
#include <net/if.h>
#include <stddef.h>
#include <stdio.h>

/* --- the process --- */

static void write_redis(struct metrics_writer *w)
{
	static const struct textbuf_family
		away = GAUGE(
			"redis_away", "1 while Redis is unavailable to a rate limit that uses it."),
		unknown = COUNTER("limits_unknown",
			"HTTP requests that Redis did not count because it was unavailable.");

	plain(w, &away, workers_sum(w->deps->workers, offsetof(struct counters, redis_away)) > 0);
	plain(w, &unknown,
		workers_sum(w->deps->workers, offsetof(struct counters, limits_unknown)));
}

void metrics_write_process(struct metrics_writer *w)
{
	static const struct textbuf_family
		info = GAUGE("build_info", "Always 1; the version and node are its labels."),
		start = GAUGE("start_time_seconds", "Unix time at which the daemon started."),
		open = GAUGE("connections_open", "Client connections open."),
		limit = GAUGE("connections_limit", "limits.connections."),
		memory = GAUGE("memory_used_bytes", "Resident memory of the process."),
		memory_limit = GAUGE("memory_limit_bytes", "limits.memory, or 0 if it is off."),
		paused = GAUGE("accepting_paused",
			"1 while accepting is paused by the connection or file descriptor limit."),
		draining = GAUGE("stopping", "1 during a graceful stop."),
		unreachable = GAUGE("servers_unreachable",
			"Servers that peers can reach but this node persistently cannot."),
		bans = GAUGE("bans", "Sources and networks that are banned."),
		lost = COUNTER("access_log_lost",
			"Access log records lost to a full disk or a slow reader.");
	const struct subsystems *deps = w->deps;
	uint64_t limit_bytes = memory_limit_bytes(&deps->load->memory, deps->process->config);
	struct textbuf_label labels[] = {
		label("version", build_version), label("node", deps->process->config->node)};

	family(w, &info);
	textbuf_sample_u64(w->out, &info, labels, 2, 1);
	family(w, &start);
	textbuf_sample_seconds(w->out, &start, NULL, 0, deps->process->started_wall_us);
	plain(w, &open, atomic_load(&deps->load->connections));
	plain(w, &limit, deps->process->config->limits.connections);
	plain(w, &memory, memory_limit_used(&deps->load->memory));
	plain(w, &memory_limit, limit_bytes == CONFIG_MEMORY_OFF ? 0 : limit_bytes);
	plain(w, &paused, deps->workers->paused > 0);
	plain(w, &draining, deps->process->phase != PROCESS_SERVING);
	plain(w, &unreachable, shared_health_unreachable(deps->shared_health));
	plain(w, &bans, bans_count(deps->bans));
	plain(w, &lost, log_access_lost());
	write_redis(w);
}

static struct textbuf_label worker_label(size_t index, char buf[24])
{
	snprintf(buf, 24, "%zu", index);
	return label("worker", buf);
}

static void write_forwarding(struct metrics_writer *w)
{
	static const struct {
		struct textbuf_family family;
		size_t offset;
	} rows[] = {
		{COUNTER("forward_sent", "Requests that another member served for this node."),
			offsetof(struct counters, forwarded_out)},
		{COUNTER("forward_received", "Requests that other members forwarded to this node."),
			offsetof(struct counters, forwarded_in)},
		{COUNTER("forward_failures",
			 "Attempts to forward a request that did not reach the member."),
			offsetof(struct counters, forward_failures)},
	};

	for (size_t r = 0; r < sizeof(rows) / sizeof(rows[0]); r++) {
		family(w, &rows[r].family);
		textbuf_sample_u64(w->out, &rows[r].family, NULL, 0,
			workers_sum(w->deps->workers, rows[r].offset));
	}
}

void metrics_write_workers(struct metrics_writer *w)
{
	static const struct {
		struct textbuf_family family;
		size_t offset;
	} rows[] = {
		{COUNTER("worker_loops", "Iterations of the worker's event loop."),
			offsetof(struct counters, loops)},
		{COUNTER("accept_pauses", "Times accepting was paused."),
			offsetof(struct counters, accept_pauses)},
		{COUNTER("spliced_bytes", "Bytes moved by splice, never copied to user space."),
			offsetof(struct counters, spliced_bytes)},
		{GAUGE("pipes_free", "Idle pipes in the splice pool."),
			offsetof(struct counters, pipes_free)},
		{COUNTER("access_log_dropped",
			 "Access records lost because the log could not keep up."),
			offsetof(struct counters, access_dropped)},
	};
	static const struct textbuf_family
		busy = COUNTER("worker_busy_seconds",
			"Time the worker spent working, not waiting for events."),
		delay = GAUGE("worker_loop_delay_max_seconds",
			"Longest iteration of the worker's event loop.");
	char buf[24];

	write_forwarding(w);
	for (size_t r = 0; r < sizeof(rows) / sizeof(rows[0]); r++) {
		family(w, &rows[r].family);
		for (size_t i = 0; i < w->deps->workers->count; i++) {
			struct textbuf_label labels[] = {worker_label(i, buf)};

			textbuf_sample_u64(w->out, &rows[r].family, labels, 1,
				counter_at(w->deps->workers->handles[i].counters, rows[r].offset));
		}
	}
	family(w, &busy);
	for (size_t i = 0; i < w->deps->workers->count; i++) {
		struct textbuf_label labels[] = {worker_label(i, buf)};

		textbuf_sample_seconds(w->out, &busy, labels, 1,
			counter_get(&w->deps->workers->handles[i].counters->busy_us));
	}
	family(w, &delay);
	for (size_t i = 0; i < w->deps->workers->count; i++) {
		struct textbuf_label labels[] = {worker_label(i, buf)};

		textbuf_sample_seconds(w->out, &delay, labels, 1,
			counter_get(&w->deps->workers->handles[i].counters->loop_delay_max_us));
	}
}

/* --- interfaces --- */

enum { INTERFACES_MAX = 64 };
struct interface {
	char name[IF_NAMESIZE];
	uint64_t in, out;
};

/* Parses a /proc/net/dev line: NAME: BYTES-IN, 7 other numbers, BYTES-OUT, and more. */
static bool read_interface(const char *line, struct interface *ret)
{
	return sscanf(line, " %15[^:]: %" SCNu64 " %*u %*u %*u %*u %*u %*u %*u %" SCNu64, ret->name,
		       &ret->in, &ret->out) == 3;
}

static size_t read_interfaces(struct interface all[INTERFACES_MAX])
{
	FILE *file = fopen("/proc/net/dev", "re");
	char line[512];
	size_t n = 0;

	while (file && n < INTERFACES_MAX && fgets(line, sizeof(line), file))
		n += read_interface(line, &all[n]);
	if (file)
		fclose(file);
	return n;
}

void metrics_write_interfaces(struct metrics_writer *w)
{
	static const struct textbuf_family bytes = COUNTER("interface_bytes",
		"Bytes sent and received on the host's network interfaces by all processes.");
	struct interface all[INTERFACES_MAX];
	size_t n = read_interfaces(all);

	family(w, &bytes);
	for (size_t i = 0; i < n; i++) {
		struct textbuf_label labels[] = {
			label("interface", all[i].name), label("direction", "in")};

		textbuf_sample_u64(w->out, &bytes, labels, 2, all[i].in);
		labels[1] = label("direction", "out");
		textbuf_sample_u64(w->out, &bytes, labels, 2, all[i].out);
	}
}
