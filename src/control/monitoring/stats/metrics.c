#include "control/monitoring/stats/metrics.h"

#include "base/mono.h"
#include "control/backends/servers/servers.h"
#include "control/core/process.h"
#include "control/core/workers/workers.h"
#include "runtime/forwarding/cover.h"

#include <stddef.h>
#include <string.h>

/* --- how connections and requests end --- */

static void write_causes(struct metrics_writer *w, const struct textbuf_family *f, size_t offset)
{
	family(w, f);
	for (size_t i = 0; i < END_REASONS; i++)
		sample(w, f, "cause", end_reasons[i].name,
			workers_sum(w->deps->workers, offset + i * sizeof(counter_t)));
}

static void write_ends(struct metrics_writer *w)
{
	static const struct textbuf_family
		connections = COUNTER("connections_ended",
			"Finished client connections, including refused ones, by cause."),
		requests = COUNTER("requests_ended",
			"Finished HTTP requests, including refused ones, by cause.");

	write_causes(w, &connections, offsetof(struct counters, ended));
	write_causes(w, &requests, offsetof(struct counters, requests_ended));
}

static void write_answers(struct metrics_writer *w)
{
	static const struct textbuf_family answers =
		COUNTER("requests", "HTTP responses, by listener and status class.");
	static const char *const classes[] = {"1xx", "2xx", "3xx", "4xx", "5xx"};
	const struct config *config = w->deps->process->config;

	family(w, &answers);
	for (unsigned i = 0; i < config->n_listeners; i++) {
		if (config->listeners[i].mode != MODE_HTTP)
			continue;
		for (unsigned class = 0; class < COUNTERS_STATUS_CLASSES; class ++) {
			struct textbuf_label labels[] = {
				label("listener", config->listeners[i].name),
				label("code", classes[class])};
			size_t offset = offsetof(struct counters_listener, answers) +
					class * sizeof(counter_t);

			textbuf_sample_u64(w->out, &answers, labels, 2,
				workers_sum_listener(w->deps->workers, i, offset));
		}
	}
}

/* The counters_histogram at this offset, summed over the workers by `sum`. */
static void histogram(struct metrics_writer *w, const struct textbuf_family *f,
	const struct textbuf_label *labels, size_t n_labels,
	uint64_t (*sum)(const struct workers *workers, unsigned index, size_t offset),
	unsigned index, size_t offset)
{
	double bounds[COUNTERS_BUCKETS - 1];
	uint64_t counts[COUNTERS_BUCKETS];
	struct textbuf_histogram h = {
		.bounds = bounds, .counts = counts, .n = COUNTERS_BUCKETS - 1};

	for (unsigned i = 0; i < COUNTERS_BUCKETS - 1; i++)
		bounds[i] = (double)counters_bucket_limit_us(i) / 1e6;
	for (unsigned i = 0; i < COUNTERS_BUCKETS; i++)
		counts[i] = sum(w->deps->workers, index,
			offset + offsetof(struct counters_histogram, bucket) +
				i * sizeof(counter_t));
	h.sum = (double)sum(w->deps->workers, index,
			offset + offsetof(struct counters_histogram, sum_us)) /
		1e6;
	textbuf_sample_histogram(w->out, f, labels, n_labels, &h);
}

/* --- listeners --- */

static void write_round_trips(struct metrics_writer *w)
{
	static const struct textbuf_family trips = HISTOGRAM("listener_tcp_round_trip_seconds",
		"Client round-trip time of finished connections.");
	const struct config *config = w->deps->process->config;

	family(w, &trips);
	for (unsigned i = 0; i < config->n_listeners; i++) {
		struct textbuf_label labels[] = {label("listener", config->listeners[i].name)};

		histogram(w, &trips, labels, 1, workers_sum_listener, i,
			offsetof(struct counters_listener, transport.round_trip));
	}
}

static void write_listeners(struct metrics_writer *w)
{
	static const struct {
		struct textbuf_family family;
		size_t offset;
	} rows[] = {
		{COUNTER("listener_accepted", "Connections accepted."),
			offsetof(struct counters_listener, accepted)},
		{COUNTER("listener_sessions", "Sessions started."),
			offsetof(struct counters_listener, opened)},
		{COUNTER("listener_bytes_in", "Bytes from clients."),
			offsetof(struct counters_listener, bytes_in)},
		{COUNTER("listener_bytes_out", "Bytes to clients."),
			offsetof(struct counters_listener, bytes_out)},
		{COUNTER("listener_refused_requests", "ClientHellos rejected: timed out, not TLS, "
						      "malformed or without a route."),
			offsetof(struct counters_listener, refused_request)},
		{COUNTER("listener_limited_source",
			 "Connections refused by connections_per_source."),
			offsetof(struct counters_listener, limited_source)},
		{COUNTER("listener_limited_rate", "Connections refused by rate_limit."),
			offsetof(struct counters_listener, limited_rate)},
		{COUNTER("listener_banned", "Connections refused because their source is banned."),
			offsetof(struct counters_listener, banned)},
		{COUNTER("listener_untracked_sources", "Connections accepted without per-source "
						       "limits because the source table was full."),
			offsetof(struct counters_listener, untracked_sources)},
		{COUNTER("listener_tcp_segments",
			 "TCP segments sent to clients on finished connections."),
			offsetof(struct counters_listener, transport.segments)},
		{COUNTER("listener_tcp_retransmitted",
			 "TCP segments retransmitted on finished connections."),
			offsetof(struct counters_listener, transport.retransmitted)},
	};
	const struct config *config = w->deps->process->config;

	for (size_t r = 0; r < sizeof(rows) / sizeof(rows[0]); r++) {
		family(w, &rows[r].family);
		for (unsigned i = 0; i < config->n_listeners; i++)
			sample(w, &rows[r].family, "listener", config->listeners[i].name,
				workers_sum_listener(w->deps->workers, i, rows[r].offset));
	}
}

/* --- backends --- */

/* A family with samples of every backend, or of every server. */
struct sweep {
	struct textbuf_family family;
	void (*backend)(struct metrics_writer *w, const struct sweep *m, const struct backend *b);
	void (*server)(struct metrics_writer *w, const struct sweep *m, const struct server *s);
	size_t offset; /* offset in the counters struct */
	uint64_t (*value)(const struct subsystems *deps, const struct server *s);
	uint64_t (*us)(const struct server *s);
	bool exact_codes; /* the counters are status codes, not classes */
};

static void backend_sample(
	struct metrics_writer *w, const struct sweep *m, const struct backend *b, uint64_t value)
{
	sample(w, &m->family, "backend", b->conf->name, value);
}

static void backend_counter(
	struct metrics_writer *w, const struct sweep *m, const struct backend *b)
{
	backend_sample(w, m, b, workers_sum_backend(w->deps->workers, b->index, m->offset));
}

static void backend_servers_usable(
	struct metrics_writer *w, const struct sweep *m, const struct backend *b)
{
	backend_sample(w, m, b,
		backend_usable(b, false) + backend_usable(b, true) +
			forwarding_count_elsewhere(servers_snapshot(w->deps->servers), b->conf));
}

static void backend_queue(struct metrics_writer *w, const struct sweep *m, const struct backend *b)
{
	uint64_t down = workers_sum_backend(
		w->deps->workers, b->index, offsetof(struct counters_backend, queued_now_down));
	uint64_t up = workers_sum_backend(
		w->deps->workers, b->index, offsetof(struct counters_backend, queued_now_up));

	backend_sample(w, m, b, up > down ? up - down : 0);
}

static void backend_failing_open(
	struct metrics_writer *w, const struct sweep *m, const struct backend *b)
{
	backend_sample(w, m, b, b->failing_open);
}

static void backend_histogram(
	struct metrics_writer *w, const struct sweep *m, const struct backend *b)
{
	struct textbuf_label labels[] = {label("backend", b->conf->name)};

	histogram(w, &m->family, labels, 1, workers_sum_backend, b->index, m->offset);
}

/* --- status codes of a backend, or of its server `s` --- */

static uint64_t status_count(struct metrics_writer *w, const struct sweep *m,
	const struct backend *b, const struct server *s, unsigned i)
{
	size_t offset = m->offset + i * sizeof(counter_t);

	return s ? workers_sum_server(w->deps->workers, s->id, offset)
		 : workers_sum_backend(w->deps->workers, b->index, offset);
}

/* All classes appear with the first response, so that rate() sees the first 5xx. */
static void write_statuses(struct metrics_writer *w, const struct sweep *m, const struct backend *b,
	const struct server *s)
{
	unsigned n = m->exact_codes ? COUNTERS_CODES : COUNTERS_STATUS_CLASSES;
	uint64_t counts[COUNTERS_CODES], sum = 0;
	struct textbuf_label labels[3] = {label("backend", b->conf->name)};
	size_t n_labels = s ? 3 : 2;
	char code[TEXTBUF_U64_MAX + sizeof("xx")];

	if (s)
		labels[1] = label("server", s->name);
	for (unsigned i = 0; i < n; i++)
		sum += counts[i] = status_count(w, m, b, s, i);
	for (unsigned i = 0; i < n && sum > 0; i++) {
		char *end;

		if (m->exact_codes && counts[i] == 0)
			continue;
		end = textbuf_put_u64(code, m->exact_codes ? counters_codes[i] : i + 1);
		if (m->exact_codes)
			*end = '\0';
		else
			memcpy(end, "xx", sizeof("xx"));
		labels[n_labels - 1] = label("code", code);
		textbuf_sample_u64(w->out, &m->family, labels, n_labels, counts[i]);
	}
}

static void backend_statuses(
	struct metrics_writer *w, const struct sweep *m, const struct backend *b)
{
	write_statuses(w, m, b, NULL);
}

static void server_statuses(struct metrics_writer *w, const struct sweep *m, const struct server *s)
{
	write_statuses(w, m, s->backend, s);
}

/* --- servers --- */

static void server_sample(struct metrics_writer *w, const struct sweep *m, const struct server *s)
{
	struct textbuf_label labels[] = {
		label("backend", s->backend->conf->name), label("server", s->name)};

	if (m->us)
		textbuf_sample_seconds(w->out, &m->family, labels, 2, m->us(s));
	else if (m->value)
		textbuf_sample_u64(w->out, &m->family, labels, 2, m->value(w->deps, s));
	else
		textbuf_sample_u64(w->out, &m->family, labels, 2,
			workers_sum_server(w->deps->workers, s->id, m->offset));
}

/* Omits unused servers, because a histogram has 22 lines. */
static void server_histogram(
	struct metrics_writer *w, const struct sweep *m, const struct server *s)
{
	struct textbuf_label labels[] = {
		label("backend", s->backend->conf->name), label("server", s->name)};

	if (workers_sum_server(w->deps->workers, s->id,
		    m->offset + offsetof(struct counters_histogram, count)) > 0)
		histogram(w, &m->family, labels, 2, workers_sum_server, s->id, m->offset);
}

static uint64_t server_up(const struct subsystems *deps, const struct server *s)
{
	(void)deps;
	return server_is_up(s);
}

static uint64_t server_usable(const struct subsystems *deps, const struct server *s)
{
	(void)deps;
	return server_is_usable(s);
}

static uint64_t server_ejected(const struct subsystems *deps, const struct server *s)
{
	(void)deps;
	return server_is_ejected(s);
}

static uint64_t server_hung(const struct subsystems *deps, const struct server *s)
{
	(void)deps;
	return server_is_hung(s);
}

static uint64_t server_weight(const struct subsystems *deps, const struct server *s)
{
	(void)deps;
	return s->weight;
}

static uint64_t server_connections(const struct subsystems *deps, const struct server *s)
{
	return atomic_load_explicit(&deps->load->active[s->id], memory_order_relaxed);
}

static uint64_t server_times_down(const struct subsystems *deps, const struct server *s)
{
	(void)deps;
	return s->times_down;
}

static uint64_t server_changed_us(const struct server *s)
{
	return s->last_change_wall_us;
}

static uint64_t server_downtime_us(const struct server *s)
{
	uint64_t now_down = s->down_since.us ? mono_diff_us(s->down_since, mono_now()) : 0;

	return s->down_total_us + now_down;
}

static uint64_t server_check_us(const struct server *s)
{
	return s->last_check.duration_us;
}

/* Only outcomes that have occurred: a server's usual two or three, not all. */
static void server_checks(struct metrics_writer *w, const struct sweep *m, const struct server *s)
{
	for (size_t i = 0; i < CHECK_STATUSES; i++) {
		struct textbuf_label labels[] = {label("backend", s->backend->conf->name),
			label("server", s->name), label("outcome", check_statuses[i].name)};

		if (s->checks_by_status[i] > 0)
			textbuf_sample_u64(w->out, &m->family, labels, 3, s->checks_by_status[i]);
	}
}

/* Includes zeros, so that increase() sees the first ejection. */
static void server_ejections(
	struct metrics_writer *w, const struct sweep *m, const struct server *s)
{
	for (enum outlier_cause cause = 0; cause < OUTLIER_CAUSES; cause++) {
		struct textbuf_label labels[] = {label("backend", s->backend->conf->name),
			label("server", s->name), label("cause", outlier_cause_name(cause))};

		textbuf_sample_u64(w->out, &m->family, labels, 3, s->outlier.ejections[cause]);
	}
}

/* --- incremental output --- */

#define OF_BACKEND(member)                                                                         \
	.backend = backend_counter, .offset = offsetof(struct counters_backend, member)
#define HISTOGRAM_OF(member)                                                                       \
	.backend = backend_histogram, .offset = offsetof(struct counters_backend, member)
#define OF_SERVER(member)                                                                          \
	.server = server_sample, .offset = offsetof(struct counters_server, member)
#define VALUE(function) .server = server_sample, .value = function
#define MICROSECONDS(function) .server = server_sample, .us = function

static const struct sweep sweeps[] = {
	{COUNTER("backend_sessions", "Sessions sent to the backend."), OF_BACKEND(opened)},
	{COUNTER("backend_bytes_in", "Bytes from clients."), OF_BACKEND(bytes_in)},
	{COUNTER("backend_bytes_out", "Bytes to clients."), OF_BACKEND(bytes_out)},
	{COUNTER("backend_responses", "HTTP responses to clients, by status class."),
		.backend = backend_statuses, .offset = offsetof(struct counters_backend, answers)},
	{COUNTER("backend_status_codes", "HTTP responses to clients, by common status code."),
		.backend = backend_statuses, .offset = offsetof(struct counters_backend, codes),
		.exact_codes = true},
	{COUNTER("backend_failed", "Sessions that ended with a 5xx status or a server error."),
		OF_BACKEND(failed)},
	{COUNTER("backend_retries", "Connection retries."), OF_BACKEND(retries)},
	{COUNTER("backend_redispatches", "Retries that went to another server."),
		OF_BACKEND(redispatches)},
	{COUNTER("backend_connect_errors", "Sessions that no server accepted."),
		OF_BACKEND(connect_errors)},
	{COUNTER("backend_no_server", "Sessions refused because no server was available."),
		OF_BACKEND(no_server)},
	{COUNTER("backend_full", "Sessions refused because every server stayed full."),
		OF_BACKEND(full)},
	{COUNTER("backend_compressed", "Compressed responses."), OF_BACKEND(compressed)},
	{COUNTER("backend_compressed_bytes_in", "Response bytes before compression."),
		OF_BACKEND(compressed_in)},
	{COUNTER("backend_compressed_bytes_out", "Response bytes after compression."),
		OF_BACKEND(compressed_out)},
	{COUNTER("backend_queue_full",
		 "Sessions refused because every server and the queue were full."),
		OF_BACKEND(queue_full)},
	{COUNTER("backend_tls_handshakes", "Completed TLS handshakes with servers."),
		OF_BACKEND(tls_handshakes)},
	{COUNTER("backend_tls_resumed", "TLS handshakes with servers that resumed a session."),
		OF_BACKEND(tls_resumed)},
	{COUNTER("backend_tls_failures", "Failed TLS handshakes with servers."),
		OF_BACKEND(tls_failures)},
	{GAUGE("backend_servers_usable", "Servers that accept new connections."),
		.backend = backend_servers_usable},
	{GAUGE("backend_queue", "Sessions queued for a free connection slot."),
		.backend = backend_queue},
	{GAUGE("backend_failing_open", "1 while all servers are down and are tried anyway."),
		.backend = backend_failing_open},
	{HISTOGRAM("backend_queue_seconds", "Time spent in the queue."), HISTOGRAM_OF(queue)},
	{HISTOGRAM("backend_connect_seconds",
		 "Time from server selection to an established connection."),
		HISTOGRAM_OF(connect)},
	{HISTOGRAM("backend_first_byte_seconds", "Time from accept to the server's first byte."),
		HISTOGRAM_OF(first_byte)},
	{HISTOGRAM("backend_session_seconds", "Time from accept to the end of the session."),
		HISTOGRAM_OF(total)},
	{HISTOGRAM("backend_tcp_round_trip_seconds",
		 "Server round-trip time of finished connections."),
		HISTOGRAM_OF(transport.round_trip)},
	{COUNTER("backend_tcp_segments", "TCP segments sent to servers on finished connections."),
		OF_BACKEND(transport.segments)},
	{COUNTER("backend_tcp_retransmitted",
		 "TCP segments retransmitted on finished connections."),
		OF_BACKEND(transport.retransmitted)},
	{GAUGE("server_up", "1 while the server's health state is up."), VALUE(server_up)},
	{GAUGE("server_usable", "1 while the server is up, ready and has a nonzero weight."),
		VALUE(server_usable)},
	{GAUGE("server_ejected", "1 while outlier detection avoids the server."),
		VALUE(server_ejected)},
	{GAUGE("server_hung", "1 while the server responds to nothing and is not ejected."),
		VALUE(server_hung)},
	{COUNTER("server_ejections", "Times the server was ejected, by cause."),
		.server = server_ejections},
	{GAUGE("server_weight", "Current weight of the server."), VALUE(server_weight)},
	{GAUGE("server_connections", "Connections open, or being opened, to the server."),
		VALUE(server_connections)},
	{GAUGE("server_last_change_time_seconds", "Unix time of the server's last state change."),
		MICROSECONDS(server_changed_us)},
	{COUNTER("server_downtime_seconds", "Time spent down or in maintenance."),
		MICROSECONDS(server_downtime_us)},
	{GAUGE("server_check_duration_seconds", "Duration of the last health check."),
		MICROSECONDS(server_check_us)},
	{COUNTER("server_went_down", "Times the server went down."), VALUE(server_times_down)},
	{COUNTER("server_sessions",
		 "Connections established and HTTP requests sent to the server."),
		OF_SERVER(opened)},
	{COUNTER("server_bytes_in", "Bytes from clients."), OF_SERVER(bytes_in)},
	{COUNTER("server_bytes_out", "Bytes to clients."), OF_SERVER(bytes_out)},
	{COUNTER("server_connect_errors", "Connection attempts that were refused or timed out."),
		OF_SERVER(connect_errors)},
	{COUNTER("server_response_errors", "Responses that were reset, malformed or timed out."),
		OF_SERVER(response_errors)},
	{COUNTER("server_abandoned",
		 "HTTP requests whose clients left while the response was late."),
		OF_SERVER(abandoned)},
	{COUNTER("server_responses", "HTTP responses from the server, by status class."),
		.server = server_statuses, .offset = offsetof(struct counters_server, answers)},
	{COUNTER("server_status_codes", "HTTP responses from the server, by common status code."),
		.server = server_statuses, .offset = offsetof(struct counters_server, codes),
		.exact_codes = true},
	{HISTOGRAM("server_first_byte_seconds",
		 "Time from the start of a session to the server's first byte."),
		.server = server_histogram, .offset = offsetof(struct counters_server, first_byte)},
	{COUNTER("server_checks", "Completed health checks, by outcome."), .server = server_checks},
};
enum { SWEEPS = sizeof(sweeps) / sizeof(sweeps[0]) };

void metrics_write_traffic(struct metrics_writer *w)
{
	write_ends(w);
	write_answers(w);
	metrics_write_workers(w);
	write_round_trips(w);
	write_listeners(w);
	metrics_write_interfaces(w);
}

static void next_part(struct metrics_cursor *at)
{
	at->part++;
	at->backend = at->server = 0;
}

/* Resumes after the same backend following a reload, or at the next family if it was removed. */
static void find_again(const struct subsystems *deps, struct metrics_cursor *at)
{
	if (at->generation == deps->process->generation->number)
		return;
	at->generation = deps->process->generation->number;
	if (at->backend == 0 && at->server == 0)
		return;
	for (size_t i = 0; i < servers_backends(deps->servers); i++)
		if (servers_backend(deps->servers, i)->slot == at->slot) {
			at->backend = at->server > 0 ? i : i + 1;
			return;
		}
	next_part(at);
}

/* The next backend, or the next server. */
static void sweep_on(struct metrics_writer *w, const struct sweep *m, struct metrics_cursor *at)
{
	const struct backend *b;

	if (at->backend == 0 && at->server == 0)
		family(w, &m->family);
	if (at->backend >= servers_backends(w->deps->servers)) {
		next_part(at);
		return;
	}
	b = servers_backend(w->deps->servers, at->backend);
	at->slot = b->slot;
	if (m->server && at->server < b->n_servers) {
		m->server(w, m, b->servers[at->server++]);
		return;
	}
	if (m->backend)
		m->backend(w, m, b);
	at->backend++;
	at->server = 0;
}

bool metrics_next(const struct subsystems *deps, struct metrics_cursor *at, struct textbuf *out)
{
	struct metrics_writer w = {deps, out, at->format};

	find_again(deps, at);
	if (at->part == 0) {
		deps->write_metrics(&w, at->subsystem);
		if (++at->subsystem == SUBSYSTEM_ROWS)
			next_part(at);
	} else if (at->part <= SWEEPS) {
		sweep_on(&w, &sweeps[at->part - 1], at);
	} else {
		textbuf_metrics_end(out, at->format);
		return false;
	}
	return true;
}
