#include "control/monitoring/stats/table.h"

#include "control/core/process.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/sampler.h"
#include "runtime/forwarding/cover.h"

#include <string.h>

const struct stat_filter stat_all = {.iid = -1, .types = -1, .sid = -1};

static void number(struct stat_row *r, enum stat_column_id id, uint64_t n)
{
	r->values[id] = stat_number(n);
}

static void text(struct stat_row *r, enum stat_column_id id, const char *t)
{
	r->values[id] = stat_text(t);
}

/* Fills unused columns with zeros, as tools expect. */
static void zeros(struct stat_row *r, enum stat_column_id first, enum stat_column_id last)
{
	for (unsigned id = first; id <= last; id++)
		number(r, id, 0);
}

static uint64_t gauge(uint64_t up, uint64_t down)
{
	return up > down ? up - down : 0;
}

static uint64_t seconds_since(struct mono then)
{
	return mono_diff_us(then, mono_now()) / 1000000;
}

static void put_key(struct stat_row *r, const char *proxy, const char *name)
{
	text(r, STAT_PXNAME, proxy);
	text(r, STAT_SVNAME, name);
	number(r, STAT_PID, 1);
	number(r, STAT_IID, r->iid);
	number(r, STAT_SID, r->sid);
	number(r, STAT_TYPE, r->object);
	text(r, STAT_MODE, "tcp");
	number(r, STAT_WREW, 0);
	number(r, STAT_EINT, 0);
	zeros(r, STAT_SSL_SESS, STAT_SSL_FAILED_HANDSHAKE);
}

/* Reads a counter of one listener, backend or server. */
typedef uint64_t count_of(const struct subsystems *deps, uint32_t index, size_t offset);

/* HAProxy leaves the response columns blank in TCP mode. */
static void put_responses(const struct subsystems *deps, struct stat_row *r, count_of *count,
	uint32_t index, size_t answers)
{
	text(r, STAT_MODE, "http");
	for (unsigned class = 0; class < COUNTERS_STATUS_CLASSES; class ++)
		number(r, (enum stat_column_id)(STAT_HRSP_1XX + class),
			count(deps, index, answers + class * sizeof(counter_t)));
	number(r, STAT_HRSP_OTHER, 0);
}

/* --- FRONTEND --- */

static uint64_t of_listener(const struct subsystems *deps, uint32_t i, size_t offset)
{
	return sampler_count_listener(deps->sampler, i, offset);
}

#define LISTENER(member) of_listener(deps, i, offsetof(struct counters_listener, member))

static const char *frontend_status(const struct subsystems *deps)
{
	if (deps->process->phase != PROCESS_SERVING)
		return "STOP";
	return deps->workers->paused > 0 ? "FULL" : "OPEN";
}

uint64_t stat_listener_current(const struct subsystems *deps, unsigned i)
{
	uint64_t closed =
		workers_sum_listener(deps->workers, i, offsetof(struct counters_listener, closed));

	return gauge(
		workers_sum_listener(deps->workers, i, offsetof(struct counters_listener, opened)),
		closed);
}

static void put_requests(const struct subsystems *deps, unsigned i, struct stat_row *r)
{
	const struct sampler_rate *rate = &sampler_listener(deps->sampler, i)->requests;

	zeros(r, STAT_REQ_RATE, STAT_REQ_TOT);
	if (deps->process->config->listeners[i].mode != MODE_HTTP)
		return;
	number(r, STAT_REQ_RATE, rate->now);
	number(r, STAT_REQ_RATE_MAX, rate->max);
	number(r, STAT_REQ_TOT, LISTENER(requests));
	put_responses(deps, r, of_listener, i, offsetof(struct counters_listener, answers));
}

static void fill_frontend(const struct subsystems *deps, unsigned i, struct stat_row *r)
{
	const struct sampler_listener *s = sampler_listener(deps->sampler, i);
	uint64_t current = stat_listener_current(deps, i);

	put_key(r, deps->process->config->listeners[i].name, "FRONTEND");
	number(r, STAT_SCUR, current);
	number(r, STAT_SMAX, s->current_max > current ? s->current_max : current);
	number(r, STAT_SLIM, deps->process->config->limits.connections);
	number(r, STAT_STOT, LISTENER(opened));
	number(r, STAT_BIN, LISTENER(bytes_in));
	number(r, STAT_BOUT, LISTENER(bytes_out));
	number(r, STAT_DREQ, LISTENER(denied));
	number(r, STAT_DRESP, 0);
	number(r, STAT_EREQ, LISTENER(refused_request));
	text(r, STAT_STATUS, frontend_status(deps));
	number(r, STAT_RATE, s->sessions.now);
	number(r, STAT_RATE_LIM, 0);
	number(r, STAT_RATE_MAX, s->sessions.max);
	put_requests(deps, i, r);
	zeros(r, STAT_COMP_IN, STAT_COMP_RSP);
	number(r, STAT_CONN_RATE, s->connections.now);
	number(r, STAT_CONN_RATE_MAX, s->connections.max);
	number(r, STAT_CONN_TOT, LISTENER(accepted));
	number(r, STAT_DCON, LISTENER(refused_limit));
	number(r, STAT_DSES, 0);
	zeros(r, STAT_H2_HEADERS_RCVD, STAT_H1_SPLICED_BYTES_OUT);
}

/* --- servers --- */

static uint64_t of_server(const struct subsystems *deps, uint32_t id, size_t offset)
{
	return sampler_count_server(deps->sampler, id, offset);
}

#define SERVER(member) of_server(deps, s->id, offsetof(struct counters_server, member))

/* Seconds since a session went to the server; -1: none ever did. */
static int64_t last_session(const struct subsystems *deps, const struct server *s)
{
	uint64_t last = workers_last_session_s(deps->workers, s->id), now = mono_now().us / 1000000;

	if (last == 0)
		return -1;
	return now > last ? (int64_t)(now - last) : 0;
}

static void put_signed(struct stat_row *r, enum stat_column_id id, int64_t n)
{
	r->values[id] = (struct stat_value){STAT_NUMBER, n, NULL};
}

static uint64_t down_seconds(const struct server *s)
{
	uint64_t us = s->down_total_us;

	if (s->down_since.us)
		us += mono_diff_us(s->down_since, mono_now());
	return us / 1000000;
}

static void put_checks(struct stat_row *r, const struct server *s)
{
	const struct check_result *last = &s->last_check;
	const struct check_status_text *t = &check_statuses[last->status];

	number(r, STAT_CHKFAIL, s->checks_failed);
	number(r, STAT_CHKDOWN, s->times_down);
	number(r, STAT_DOWNTIME, down_seconds(s));
	number(r, STAT_CHECK_RISE, (uint64_t)s->health.rise);
	number(r, STAT_CHECK_FALL, (uint64_t)s->health.fall);
	number(r, STAT_CHECK_HEALTH, (uint64_t)s->health.score);
	text(r, STAT_CHECK_STATUS, t->haproxy);
	if (last->status == CHECK_INI)
		return;
	if (last->code)
		number(r, STAT_CHECK_CODE, (uint64_t)last->code);
	number(r, STAT_CHECK_DURATION, last->duration_us / 1000);
	text(r, STAT_LAST_CHK, last->detail[0] || t->ok ? last->detail : t->cause);
	text(r, STAT_CHECK_DESC, t->description);
}

static void put_server_weight(struct stat_row *r, const struct server *s)
{
	struct mono now = mono_now();
	unsigned throttle = server_throttle_pct(s, now);

	number(r, STAT_WEIGHT, server_weight_now(s, now));
	number(r, STAT_UWEIGHT, s->weight);
	if (throttle < 100)
		number(r, STAT_THROTTLE, throttle);
}

static void put_server_traffic(
	const struct subsystems *deps, struct stat_row *r, const struct server *s)
{
	const struct sampler_server *p = sampler_server(deps->sampler, s->id);
	uint32_t current = atomic_load_explicit(&deps->load->active[s->id], memory_order_relaxed);

	zeros(r, STAT_QCUR, STAT_QMAX);
	number(r, STAT_SCUR, current);
	number(r, STAT_SMAX, p->current_max > current ? p->current_max : current);
	if (s->max_connections)
		number(r, STAT_SLIM, s->max_connections);
	number(r, STAT_STOT, SERVER(opened));
	number(r, STAT_BIN, SERVER(bytes_in));
	number(r, STAT_BOUT, SERVER(bytes_out));
	number(r, STAT_DRESP, 0);
	number(r, STAT_ECON, SERVER(connect_errors));
	number(r, STAT_ERESP, SERVER(response_errors));
	number(r, STAT_WRETR, SERVER(retries));
	number(r, STAT_WREDIS, SERVER(redispatches));
	number(r, STAT_LBTOT, SERVER(chosen));
	number(r, STAT_RATE, p->sessions.now);
	number(r, STAT_RATE_MAX, p->sessions.max);
	number(r, STAT_CLI_ABRT, SERVER(client_aborts));
	number(r, STAT_SRV_ABRT, SERVER(server_aborts));
	put_signed(r, STAT_LASTSESS, last_session(deps, s));
	number(r, STAT_QTIME, 0);
	number(r, STAT_CTIME, sampler_average_us(&p->connect) / 1000);
	number(r, STAT_RTIME, sampler_average_us(&p->first_byte) / 1000);
	number(r, STAT_TTIME, sampler_average_us(&p->total) / 1000);
	number(r, STAT_CONNECT, SERVER(opened) + SERVER(connect_errors) - SERVER(reused));
	number(r, STAT_REUSE, SERVER(reused));
	number(r, STAT_SRV_ICUR, 0);
	zeros(r, STAT_IDLE_CONN_CUR, STAT_SAFE_CONN_CUR);
	number(r, STAT_USED_CONN_CUR, current);
	number(r, STAT_NEED_CONN_EST, 0);
	if (!s->backend->http_routes)
		return;
	number(r, STAT_REQ_TOT, SERVER(opened));
	put_responses(deps, r, of_server, s->id, offsetof(struct counters_server, answers));
}

static void fill_server(const struct subsystems *deps, const struct server *s, struct stat_row *r)
{
	put_key(r, s->backend->conf->name, s->name);
	put_server_traffic(deps, r, s);
	text(r, STAT_STATUS, server_status(s, r->status));
	put_server_weight(r, s);
	number(r, STAT_ACT, !s->backup);
	number(r, STAT_BCK, s->backup);
	number(r, STAT_LASTCHG, seconds_since(s->last_change));
	text(r, STAT_ADDR, addr_format(&s->addr, r->addr));
	if (s->checks_enabled)
		put_checks(r, s);
}

/* --- BACKEND --- */

static uint64_t of_backend(const struct subsystems *deps, unsigned i, size_t offset)
{
	return sampler_count_backend(deps->sampler, i, offset);
}

#define BACKEND(member) of_backend(deps, b->index, offsetof(struct counters_backend, member))

/* Includes removed servers, so that the counter never decreases. */
static uint64_t sum_servers(const struct subsystems *deps, const struct backend *b, size_t offset)
{
	uint64_t sum = sampler_count_deleted(deps->sampler, b->index, offset);

	for (size_t i = 0; i < b->n_servers; i++)
		sum += of_server(deps, b->servers[i]->id, offset);
	return sum;
}

/* A site's `balance` belongs to its route, so the routes decide if they all agree. */
static enum balance_algo algorithm_in_use(const struct backend *b)
{
	enum balance_algo algo = b->conf->balance;

	for (const struct backend_route *at = b->http_routes; at; at = at->next) {
		enum balance_algo own =
			config_route_balance(&at->listener->routes[at->index], b->conf->balance);

		if (at != b->http_routes && own != algo)
			return b->conf->balance;
		algo = own;
	}
	return algo;
}

static const char *backend_algorithm(enum balance_algo algo)
{
	switch (algo) {
	case BALANCE_ROUNDROBIN:
		return "roundrobin";
	case BALANCE_LEASTCONN:
		return "leastconn";
	case BALANCE_SOURCE:
		return "source";
	case BALANCE_RANDOM2:
		return "random";
	case BALANCE_FIRST:
		return "first";
	case BALANCE_HASH:
		return "hash";
	}
	return "";
}

static int64_t backend_last_session(const struct subsystems *deps, const struct backend *b)
{
	int64_t last = -1;

	for (size_t i = 0; i < b->n_servers; i++) {
		int64_t s = last_session(deps, b->servers[i]);

		if (s >= 0 && (last < 0 || s < last))
			last = s;
	}
	return last;
}

/* Sums the usable servers' weights. Backups count only if no other server is usable. */
static uint32_t backend_weight(const struct backend *b)
{
	bool backups = backend_usable(b, false) == 0;
	uint32_t sum = 0;

	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *s = b->servers[i];

		if (s->backup == backups && server_is_usable(s))
			sum += server_weight_now(s, mono_now());
	}
	return sum;
}

static void put_backend_state(
	const struct subsystems *deps, struct stat_row *r, const struct backend *b)
{
	size_t active = backend_usable(b, false), backup = backend_usable(b, true);
	uint32_t weight = backend_weight(b);
	uint64_t down_us = b->down_total_us;

	if (b->down_since.us)
		down_us += mono_diff_us(b->down_since, mono_now());
	active += forwarding_count_elsewhere(servers_snapshot(deps->servers), b->conf);
	text(r, STAT_STATUS, active + backup > 0 ? "UP" : "DOWN");
	number(r, STAT_WEIGHT, weight);
	number(r, STAT_UWEIGHT, weight);
	number(r, STAT_ACT, active);
	number(r, STAT_BCK, backup);
	number(r, STAT_CHKDOWN, b->times_down);
	number(r, STAT_LASTCHG, seconds_since(b->last_change));
	number(r, STAT_DOWNTIME, down_us / 1000000);
	text(r, STAT_ALGO, backend_algorithm(algorithm_in_use(b)));
	zeros(r, STAT_AGG_SERVER_STATUS, STAT_AGG_CHECK_STATUS);
}

static uint64_t backend_gauge(const struct subsystems *deps, unsigned i, size_t up, size_t down)
{
	uint64_t n_down = workers_sum_backend(deps->workers, i, down);

	return gauge(workers_sum_backend(deps->workers, i, up), n_down);
}

static void put_backend_traffic(
	const struct subsystems *deps, struct stat_row *r, const struct backend *b)
{
	const struct sampler_backend *p = sampler_backend(deps->sampler, b->index);
	uint64_t current = backend_gauge(deps, b->index, offsetof(struct counters_backend, opened),
		offsetof(struct counters_backend, closed));
	uint64_t queue =
		backend_gauge(deps, b->index, offsetof(struct counters_backend, queued_now_up),
			offsetof(struct counters_backend, queued_now_down));
	uint64_t reused = sum_servers(deps, b, offsetof(struct counters_server, reused));

	number(r, STAT_QCUR, queue);
	number(r, STAT_QMAX, p->queue_max > queue ? p->queue_max : queue);
	number(r, STAT_SCUR, current);
	number(r, STAT_SMAX, p->current_max > current ? p->current_max : current);
	number(r, STAT_STOT, BACKEND(opened));
	number(r, STAT_BIN, BACKEND(bytes_in));
	number(r, STAT_BOUT, BACKEND(bytes_out));
	zeros(r, STAT_DREQ, STAT_DRESP);
	number(r, STAT_ECON, BACKEND(connect_errors));
	number(r, STAT_ERESP,
		sum_servers(deps, b, offsetof(struct counters_server, response_errors)));
	number(r, STAT_WRETR, BACKEND(retries));
	number(r, STAT_WREDIS, BACKEND(redispatches));
	number(r, STAT_LBTOT, sum_servers(deps, b, offsetof(struct counters_server, chosen)));
	number(r, STAT_RATE, p->sessions.now);
	number(r, STAT_RATE_MAX, p->sessions.max);
	number(r, STAT_CLI_ABRT,
		sum_servers(deps, b, offsetof(struct counters_server, client_aborts)));
	number(r, STAT_SRV_ABRT,
		sum_servers(deps, b, offsetof(struct counters_server, server_aborts)));
	number(r, STAT_COMP_IN, BACKEND(compressed_in));
	number(r, STAT_COMP_OUT, BACKEND(compressed_out));
	number(r, STAT_COMP_BYP, 0);
	number(r, STAT_COMP_RSP, BACKEND(compressed));
	put_signed(r, STAT_LASTSESS, backend_last_session(deps, b));
	number(r, STAT_QTIME, sampler_average_us(&p->queue) / 1000);
	number(r, STAT_CTIME, sampler_average_us(&p->connect) / 1000);
	number(r, STAT_RTIME, sampler_average_us(&p->first_byte) / 1000);
	number(r, STAT_TTIME, sampler_average_us(&p->total) / 1000);
	number(r, STAT_CONNECT,
		sum_servers(deps, b, offsetof(struct counters_server, opened)) +
			sum_servers(deps, b, offsetof(struct counters_server, connect_errors)) -
			reused);
	number(r, STAT_REUSE, reused);
	zeros(r, STAT_H2_HEADERS_RCVD, STAT_H1_SPLICED_BYTES_OUT);
	if (!b->http_routes)
		return;
	number(r, STAT_REQ_TOT, BACKEND(opened));
	put_responses(deps, r, of_backend, b->index, offsetof(struct counters_backend, answers));
}

static void fill_backend(const struct subsystems *deps, const struct backend *b, struct stat_row *r)
{
	put_key(r, b->conf->name, "BACKEND");
	put_backend_traffic(deps, r, b);
	put_backend_state(deps, r, b);
}

/* --- which rows, in which order --- */

static bool wants_proxy(const struct stat_filter *f, unsigned iid, const char *name)
{
	if (f->proxy && strcmp(f->proxy, name) != 0)
		return false;
	return f->iid <= 0 || (unsigned)f->iid == iid;
}

static bool wants_server(const struct stat_filter *f, const struct server *s)
{
	if (f->no_maint && s->admin == SERVER_MAINT)
		return false;
	if (f->up && (!server_is_up(s) || s->admin == SERVER_MAINT))
		return false;
	return f->sid <= 0 || (unsigned)f->sid == s->number;
}

static bool wants_object(const struct stat_filter *f, enum stat_object object)
{
	return f->types <= 0 || (f->types & 1 << object);
}

static struct stat_row *row_of(
	struct stat_row *ret, enum stat_object object, unsigned iid, unsigned sid)
{
	*ret = (struct stat_row){.object = object, .iid = iid, .sid = sid};
	return ret;
}

/* The next row of one backend, its servers first; false when it has none left. */
static bool next_of_backend(const struct subsystems *deps, const struct stat_filter *f,
	struct stat_cursor *at, const struct backend *b, struct stat_row *ret)
{
	unsigned iid = (unsigned)at->proxy + 1;

	while (at->row < b->n_servers) {
		const struct server *s = b->servers[at->row++];

		if (!wants_object(f, STAT_SERVER) || !wants_server(f, s))
			continue;
		fill_server(deps, s, row_of(ret, STAT_SERVER, iid, s->number));
		return true;
	}
	if (at->row != SIZE_MAX && wants_object(f, STAT_BACKEND) && f->sid <= 0) {
		at->row = SIZE_MAX;
		fill_backend(deps, b, row_of(ret, STAT_BACKEND, iid, 0));
		return true;
	}
	return false;
}

bool stat_next(const struct subsystems *deps, const struct stat_filter *f, struct stat_cursor *at,
	struct stat_row *ret)
{
	size_t listeners = deps->process->config->n_listeners,
	       proxies = listeners + servers_backends(deps->servers);

	for (; at->proxy < proxies; at->proxy++, at->row = 0) {
		unsigned iid = (unsigned)at->proxy + 1;

		if (at->proxy >= listeners) {
			const struct backend *b =
				servers_backend(deps->servers, at->proxy - listeners);

			if (wants_proxy(f, iid, b->conf->name) &&
				next_of_backend(deps, f, at, b, ret))
				return true;
			continue;
		}
		if (at->row == 0 && wants_object(f, STAT_FRONTEND) && f->sid <= 0 &&
			wants_proxy(f, iid, deps->process->config->listeners[at->proxy].name)) {
			at->row = 1;
			fill_frontend(
				deps, (unsigned)at->proxy, row_of(ret, STAT_FRONTEND, iid, 0));
			return true;
		}
	}
	return false;
}
