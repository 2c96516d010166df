#include "data/proxy/outcome.h"

#include "base/fnv.h"
#include "data/io/tls_connect.h"
#include "data/proxy/pool.h"

#include <stdlib.h>

enum {
	ALERT_GAP_MS = 50, /* per worker and server */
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

static struct span host_of(const struct http_exchange *x)
{
	return x->server_host.n > 0 && x->chain ? x->server_host
						: span_of(x->log.bytes, x->log.host_len);
}

static void send_report(const struct http_exchange *x, bool is_served)
{
	struct span host = host_of(x);
	struct loop *loop = x->conn->loop;
	struct symptom_report *report;
	struct worker_event *event;

	report = calloc(1, sizeof(*report));
	event = report ? worker_event_new(WORKER_EVENT_SYMPTOM, loop->index) : NULL;
	if (!event)
		return free(report);
	if (host.n < sizeof(report->host))
		memcpy(report->host, host.p, host.n);
	report->is_served = is_served;
	event->server = x->assigned.server_id;
	event->items.symptom = report;
	loop_send_event(loop, event);
}

/* Makes the control thread read the counts. It does not poll them while all is well. */
static void alert(const struct http_exchange *x)
{
	struct counters_outcomes *o = outcomes_of(x);
	struct mono now = loop_now(x->conn->loop);

	if (!mono_reached(now, o->next_alert))
		return;
	o->next_alert = mono_add_ms(now, ALERT_GAP_MS);
	send_report(x, false);
}

/* A scanner's invented Host gets a default page, which outlives the application. */
static bool may_have_invented_host(const struct http_exchange *x)
{
	const uint8_t *colon = memchr(x->log.bytes, ':', x->log.host_len);
	struct span host = span_of(x->log.bytes, x->log.host_len);
	const struct config_route *r;

	if (x->proxy->dispatch.choice.has_preferred)
		return false;
	if (x->route < 0)
		return true;
	r = &http_exchange_listener(x)->routes[x->route];
	host.n = colon ? (size_t)(colon - host.p) : host.n;
	for (size_t i = 0; i < r->n_names; i++)
		if (span_eq(host, span_str(r->names[i])))
			return false;
	return true;
}

/* Reports the first few Hosts that a server serves in each minute. */
static void report_served_host(const struct http_exchange *x)
{
	struct counters_outcomes *o = outcomes_of(x);
	uint32_t hash = fnv32(FNV32_START, host_of(x)) | 1;
	struct mono now = loop_now(x->conn->loop);

	if (mono_reached(now, o->hosts_until)) {
		o->hosts_until = mono_add_ms(now, HOSTS_MS);
		memset(o->hosts, 0, sizeof(o->hosts));
	}
	for (size_t i = 0; i < OUTLIER_HOSTS && o->hosts[i] != hash; i++)
		if (o->hosts[i] == 0) {
			if (may_have_invented_host(x))
				return;
			o->hosts[i] = hash;
			return send_report(x, true);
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
	alert(x);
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
	}
	/* An alias that only redirects, or a name that gets 404, has no sessions. */
	if (status < 300)
		report_served_host(x);
	set_gauge(x, 0);
}

void outcome_fail(struct http_exchange *x, enum end_reason reason)
{
	if (x->assigned.holds_slot && x->status == 0 &&
		(reason == END_SERVER_RESET || reason == END_ANSWER_MALFORMED ||
			reason == END_ANSWER_TIMEOUT))
		count_failure(x);
}

void outcome_stop_waiting(struct http_exchange *x)
{
	if (is_late(x) && (x->reason == END_CLIENT_CLOSED || x->reason == END_CLIENT_RESET)) {
		count(x, OUTLIER_ABANDONED, 1);
		counter_add(&x->conn->loop->counters->servers[x->assigned.server_id].abandoned, 1);
		alert(x);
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
		count(x, OUTLIER_LATE, 1);
		alert(x);
	}
	if (waited_ms >= OUTLIER_OVERDUE_MS && !x->outcome.is_overdue) {
		x->outcome.is_overdue = true;
		count(x, OUTLIER_OVERDUE, 1);
		count(x, OUTLIER_FREE_OVERDUE, is_free(x));
		alert(x);
	}
	if (!x->outcome.is_overdue)
		x->review_at = mono_add_ms(x->active, OUTLIER_OVERDUE_MS);
	else /* an upload can continue, as when its client stops waiting for 100 Continue */
		x->review_at =
			x->request_body.done ? MONO_NEVER : mono_add_ms(now, OUTLIER_LATE_MS);
}
