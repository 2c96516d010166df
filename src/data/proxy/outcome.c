#include "data/proxy/outcome.h"

#include "base/prng.h"
#include "data/http/origin.h"
#include "data/io/tls_connect.h"
#include "data/proxy/pool.h"

#include <stdlib.h>

enum {
	ALERT_GAP_MS = 50, /* per worker, server and kind */
	UPLOAD_GAP_MS = 2000,
	HOSTS_MS = 60000,
};

static struct counters_outcomes *outcomes_of(const struct http_exchange *x)
{
	return &x->conn->loop->counters->outcomes[x->assigned.server_id];
}

static void count(const struct http_exchange *x, unsigned what, uint64_t n)
{
	counter_add(&outcomes_of(x)->counts[what], n);
}

static bool is_late(const struct http_exchange *x)
{
	return x->outcome.gauge == OUTLIER_WAITING;
}

static bool is_free(const struct http_exchange *x)
{
	const struct snapshot_server *s = assignment_server(&x->assigned, x->conn->loop);

	return s && !balancer_binds(&loop_snapshot(x->conn->loop)->backends[x->assigned.backend],
			    &x->proxy->dispatch.choice, s);
}

/* Returns the Host that the server gets, or nothing if a report has no room for it. */
static struct span host_of(const struct http_exchange *x)
{
	struct span host = x->server_host.n > 0 && x->chain
				   ? x->server_host
				   : span_of(x->log.bytes, x->log.host_len);

	return span_of(host.p, host.n < OUTLIER_HOST_SIZE ? host.n : 0);
}

static uint32_t host_id_of(const struct http_exchange *x)
{
	return x->proxy->dispatch.choice.host_id;
}

/* --- the history of pages --- */

static bool is_plain(const struct http_exchange *x)
{
	for (unsigned i = 0; i < x->head.n_fields; i++)
		if (x->head.fields[i].id == HTTP_COOKIE ||
			x->head.fields[i].id == HTTP_AUTHORIZATION)
			return false;
	return x->request.query.n == 0;
}

void outcome_note_page(struct http_exchange *x, struct span bytes)
{
	struct span path =
		span_of(x->request.path.p + x->extra_slashes, x->request.path.n - x->extra_slashes);

	path.n -= path.n == 1 && path.p[0] == '/';
	x->proxy->dispatch.choice.host_id = outlier_host_id(x->request.host.host);
	x->outcome.is_secure = http_origin_is_secure(x, bytes);
	x->outcome.is_testable = x->request.method == HTTP_GET && x->request.upgrade.n == 0 &&
				 !x->asks_tunnel && path.n < OUTLIER_PATH_SIZE;
	x->outcome.is_plain = x->outcome.is_testable && path.n == 0 && is_plain(x);
	path.n = path.n < OUTLIER_PATH_SIZE ? path.n : OUTLIER_PATH_SIZE - 1;
	x->outcome.page = outlier_page_id(host_of(x), path, x->outcome.is_secure);
	memcpy(x->outcome.path, path.p, path.n);
	x->outcome.path[path.n] = '\0';
}

/* Adds to the enum outlier_history of a page at the request's server, and returns it. All workers share one
 * table, whose entries are a hash with the history in its last byte. A page replaces any other in its
 * place, so the table keeps those that are in use. */
static unsigned update_history(const struct http_exchange *x, uint32_t page, unsigned news)
{
	uint64_t hash = prng_mix((uint64_t)x->assigned.server_id << 32 | page);
	_Atomic uint32_t *at = &x->conn->loop->load->pages[(hash >> 32) % LOAD_PAGES];
	uint32_t key = (uint32_t)hash << 8, was = atomic_load_explicit(at, memory_order_relaxed);
	uint32_t is = ((was ^ key) <= UINT8_MAX ? was : key) | news;

	if (news != 0 && is != was)
		atomic_store_explicit(at, is, memory_order_relaxed);
	return is & UINT8_MAX;
}

static uint64_t late_ms(const struct http_exchange *x)
{
	return is_late(x) ? mono_diff_us(x->outcome.late_at, loop_now(x->conn->loop)) / 1000 : 0;
}

static void remember_response(const struct http_exchange *x, unsigned status)
{
	unsigned kind = outlier_kind_of(status), news = x->outcome.is_plain ? kind : 0;

	if (x->outcome.is_testable && kind == OUTLIER_GAVE_PAGE)
		news |= OUTLIER_HAS_WORKED;
	if (late_ms(x) >= OUTLIER_LONG_MS)
		news |= OUTLIER_TAKES_LONG;
	update_history(x, x->outcome.page, news);
}

/* --- reports to the control thread, which does not poll the counts while all is well --- */

static bool is_printable(const char *text)
{
	while (*text > ' ' && *text <= '~')
		text++;
	return *text == '\0';
}

static void describe(const struct http_exchange *x, struct outlier_sighting *s)
{
	unsigned history = update_history(x, x->outcome.page, 0);
	uint8_t source[ADDR_SOURCE_BYTES];
	struct span host = host_of(x);

	memcpy(s->page.host, host.p, host.n);
	s->page.host_id = host_id_of(x);
	s->page.is_secure = x->outcome.is_secure;
	s->page.history = (uint8_t)update_history(
		x, outlier_page_id(host, span_str(""), x->outcome.is_secure), 0);
	if (s->kind == OUTLIER_SAW_FAILURE && x->outcome.is_testable &&
		history & OUTLIER_HAS_WORKED && is_printable(x->outcome.path))
		memcpy(s->page.path, x->outcome.path, strlen(x->outcome.path));
	addr_source_key(&x->client, source);
	s->client = fnv32(FNV32_START, span_of(source, sizeof(source)));
	s->late_ms = history & OUTLIER_TAKES_LONG ? 0 : (uint32_t)late_ms(x);
}

static void send_report(
	const struct http_exchange *x, enum outlier_sighting_kind kind, uint32_t weight)
{
	struct outlier_sighting *s = calloc(1, sizeof(*s));
	struct loop *loop = x->conn->loop;
	struct worker_event *event = s ? worker_event_new(WORKER_EVENT_SYMPTOM, loop->index) : NULL;

	if (!event)
		return free(s);
	s->kind = kind;
	s->weight = weight;
	describe(x, s);
	event->server = x->assigned.server_id;
	event->items.symptom = s;
	loop_send_event(loop, event);
}

/* Reports a sample of the bad requests. Clients may give up at the same moment, and each of them counts. */
static void alert(const struct http_exchange *x, enum outlier_sighting_kind kind)
{
	struct counters_sightings *c = &outcomes_of(x)->sightings[kind];
	struct mono now = loop_now(x->conn->loop);

	if (mono_reached(now, c->period_end)) {
		c->period_end = mono_add_ms(now, ALERT_GAP_MS);
		c->sent = 0;
	}
	c->skipped++;
	if (c->sent++ >= (kind == OUTLIER_SAW_GIVING_UP ? OUTLIER_CLIENTS : 1))
		return;
	send_report(x, kind, c->skipped);
	c->skipped = 0;
}

/* Reports the first few hosts that a server serves in each minute. */
static void report_served_host(const struct http_exchange *x)
{
	struct counters_outcomes *o = outcomes_of(x);
	struct mono now = loop_now(x->conn->loop);

	if (mono_reached(now, o->hosts_until)) {
		o->hosts_until = mono_add_ms(now, HOSTS_MS);
		memset(o->hosts, 0, sizeof(o->hosts));
	}
	for (size_t i = 0; i < OUTLIER_HOSTS / 2 && o->hosts[i] != host_id_of(x); i++)
		if (o->hosts[i] == 0) {
			o->hosts[i] = host_id_of(x);
			return send_report(x, OUTLIER_SAW_SUCCESS, 1);
		}
}

static void set_gauge(struct http_exchange *x, unsigned gauge)
{
	if (x->outcome.gauge == gauge)
		return;
	if (x->outcome.gauge)
		count(x, x->outcome.gauge, UINT64_MAX); /* subtracts 1 */
	if (gauge)
		count(x, gauge, 1);
	x->outcome.gauge = (uint8_t)gauge;
}

/* --- the end of an attempt --- */

static void count_failure(struct http_exchange *x)
{
	count(x, OUTLIER_FAILED, 1);
	count(x, OUTLIER_FREE_FAILED, is_free(x));
	count(x, OUTLIER_BY_HOST + host_id_of(x) % OUTLIER_HOSTS, 1);
	alert(x, OUTLIER_SAW_FAILURE);
}

void outcome_response(struct http_exchange *x, unsigned status)
{
	x->review_at = MONO_NEVER;
	if (!x->assigned.holds_slot)
		return;
	if (outlier_is_failure(status)) {
		count_failure(x);
	} else {
		count(x, OUTLIER_SERVED, 1);
		count(x, OUTLIER_SERVED_LATE, is_late(x));
		count(x, OUTLIER_BY_HOST + host_id_of(x) % OUTLIER_HOSTS, 1);
		remember_response(x, status);
	}
	/* An alias that only redirects, or a name that gets 404, has no sessions. */
	if (status < 300)
		report_served_host(x);
	set_gauge(x, 0);
}

void outcome_fail(struct http_exchange *x, enum end_reason reason)
{
	if (!x->assigned.holds_slot || x->status != 0)
		return;
	if (reason == END_SERVER_RESET || reason == END_ANSWER_MALFORMED ||
		reason == END_ANSWER_TIMEOUT)
		count_failure(x);
	if (reason == END_ANSWER_TIMEOUT)
		alert(x, OUTLIER_SAW_GIVING_UP);
}

void outcome_stop_waiting(struct http_exchange *x)
{
	if (is_late(x) && (x->reason == END_CLIENT_CLOSED || x->reason == END_CLIENT_RESET)) {
		count(x, OUTLIER_ABANDONED, 1);
		counter_add(&x->conn->loop->counters->servers[x->assigned.server_id].abandoned, 1);
		alert(x, OUTLIER_SAW_GIVING_UP);
	}
	set_gauge(x, 0);
}

/* --- waiting --- */

/* Tests whether the application must act next. A connect is the kernel's, and has its own timeout. */
static bool awaits_server(const struct http_exchange *x)
{
	const struct http_upstream *u = x->proxy->upstream;

	if (!u->connected)
		return !u->is_stream && u->link.tls && tls_connect_awaits_server(u->link.tls);
	return x->request_body.done || x->request.expects_continue || proxy_unsent(x).n > 0;
}

void outcome_review(struct http_exchange *x)
{
	struct mono now = loop_now(x->conn->loop);
	/* The wait counts from the last progress, so that an upload's duration is no delay. */
	uint64_t waited_ms = mono_diff_us(x->active, now) / 1000;

	if (!awaits_server(x) || waited_ms < OUTLIER_LATE_MS) {
		bool is_active = waited_ms < UPLOAD_GAP_MS;

		set_gauge(x, is_active && !x->request_body.done && x->proxy->upstream->connected
				     ? OUTLIER_UPLOADING
				     : 0);
		x->review_at = mono_add_ms(awaits_server(x) ? x->active : now,
			is_active ? OUTLIER_LATE_MS : UPLOAD_GAP_MS);
		return;
	}
	if (!is_late(x)) {
		set_gauge(x, OUTLIER_WAITING);
		x->outcome.late_at = now;
		count(x, OUTLIER_LATE, 1);
		alert(x, OUTLIER_SAW_LATE);
	}
	if (waited_ms >= OUTLIER_OVERDUE_MS && !x->outcome.is_overdue) {
		x->outcome.is_overdue = true;
		count(x, OUTLIER_OVERDUE, 1);
		count(x, OUTLIER_FREE_OVERDUE, is_free(x));
		alert(x, OUTLIER_SAW_LATE);
	}
	if (!x->outcome.is_overdue)
		x->review_at = mono_add_ms(x->active, OUTLIER_OVERDUE_MS);
	else /* an upload can continue, as when its client stops waiting for 100 Continue */
		x->review_at =
			x->request_body.done ? MONO_NEVER : mono_add_ms(now, OUTLIER_LATE_MS);
}
