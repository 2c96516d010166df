#include "data/proxy/outcome.h"

#include "data/http/hop.h"
#include "data/io/tls_connect.h"
#include "data/proxy/hop.h"
#include "data/proxy/pool.h"

#include <stdlib.h>

enum {
	ALERT_GAP_MS = 50, /* per worker and server */
	UPLOAD_GAP_MS = 2000,
	TRIAL_MIN_MS = 1000,
	TRIAL_FACTOR = 4, /* a sibling confirms a delay if it is so many times faster */
};

static struct counters_outcomes *outcomes_of(const struct http_exchange *x, uint32_t server)
{
	return &x->conn->loop->counters->outcomes[server];
}

static void count(const struct http_exchange *x, unsigned what, uint64_t n)
{
	counter_add(&outcomes_of(x, x->assigned.server_id)->counts[what], n);
}

/* The wait counts from the last byte of the request, so that an upload's duration is no delay. */
static uint64_t waited_us(const struct http_exchange *x)
{
	return mono_diff_us(x->active, loop_now(x->conn->loop));
}

static bool is_late(const struct http_exchange *x)
{
	return x->outcome.gauge != 0 && x->outcome.gauge != OUTLIER_UPLOADING;
}

static bool is_pinned(const struct http_exchange *x, const struct snapshot_server *s)
{
	return s && balancer_pins(&loop_snapshot(x->conn->loop)->backends[x->assigned.backend],
			    &x->proxy->dispatch.choice, s);
}

/* Makes the control thread read the counts. It does not poll them while all is well. */
static void alert(const struct http_exchange *x, enum outlier_symptom symptom)
{
	struct counters_outcomes *o = outcomes_of(x, x->assigned.server_id);
	struct span host = x->server_host.n > 0 && x->chain
				   ? x->server_host
				   : span_of(x->log.bytes, x->log.host_len);
	struct loop *loop = x->conn->loop;
	struct symptom_report *report;
	struct worker_event *event;

	if (!mono_reached(loop_now(loop), o->next_alert))
		return;
	o->next_alert = mono_add_ms(loop_now(loop), ALERT_GAP_MS);
	report = calloc(1, sizeof(*report));
	event = report ? worker_event_new(WORKER_EVENT_SYMPTOM, loop->index) : NULL;
	if (!event)
		return free(report);
	report->symptom = symptom;
	/* Pinned clients differ from server to server, and some of them only use long polls. */
	if (symptom == OUTLIER_FAILURES || !is_pinned(x, assignment_server(&x->assigned, loop)))
		report->client = load_hash_source(loop->load, &x->client);
	if (host.n < sizeof(report->host))
		memcpy(report->host, host.p, host.n);
	event->server = x->assigned.server_id;
	event->items.symptom = report;
	loop_send_event(loop, event);
}

static void set_gauge(struct http_exchange *x, unsigned gauge)
{
	if (x->outcome.gauge)
		count(x, x->outcome.gauge, UINT64_MAX); /* subtracts 1 */
	if (gauge)
		count(x, gauge, 1);
	x->outcome.gauge = (uint8_t)gauge;
}

/* --- moving --- */

static bool is_repeatable(const struct http_exchange *x)
{
	const struct proxy_request *p = x->proxy;
	unsigned retries = proxy_backend(x)->retries;

	if (!p->replayable || p->interim_bytes > 0 || p->binds_upstream ||
		x->assigned.retries >= retries)
		return false;
	return !p->upstream->connected ||
	       (outcome_class(x) == OUTLIER_READ &&
		       http_hop_may_resend(x, x->deliveries + 1u, retries));
}

static bool may_move(struct http_exchange *x, bool compares_pinned)
{
	struct loop *loop = x->conn->loop;
	const struct snapshot_backend *b = &loop_snapshot(loop)->backends[x->assigned.backend];
	const struct snapshot_server *s = assignment_server(&x->assigned, loop);
	struct balancer_state *choice = &x->proxy->dispatch.choice;
	bool is_down = !s || b->failing_open, serves_nobody = is_down || s->ejection.serves_nobody;

	if (!b->conf || !is_repeatable(x) || x->protocol->is_gone(x))
		return false;
	if (!is_down && (balancer_algo(b, choice->balance) == BALANCE_FIRST ||
				(!serves_nobody && !compares_pinned && is_pinned(x, s))))
		return false;
	if (balancer_has_sibling(b, choice, x->assigned.server_id))
		return true;
	if (http_hop_is_forwarded(x))
		return serves_nobody && http_hop_may_decline(x);
	/* The other node would replace the cookie, and a comparison must not move a session. */
	return x->received && (serves_nobody || !choice->has_preferred) &&
	       hop_has_stand_in(x, serves_nobody || compares_pinned);
}

bool outcome_may_move(struct http_exchange *x)
{
	return may_move(x, false);
}

/* Decides whether a sibling gets a request that went wrong. That holds for the requests of an ejected
 * server, and for as many of a suspect's as the control thread has allowed. */
static bool begin_trial(struct http_exchange *x, enum outlier_symptom symptom)
{
	const struct snapshot_server *s = assignment_server(&x->assigned, x->conn->loop);
	struct counters_outcomes *o = outcomes_of(x, x->assigned.server_id);
	counter_t *allowed = &o->comparisons[symptom];
	uint64_t left = counter_get(allowed);
	bool is_ejected = s && s->ejection.state != OUTLIER_IN_SERVICE &&
			  (symptom == OUTLIER_FAILURES || s->ejection.is_for_delays);

	if ((!is_ejected && left == 0) || x->deliveries > 0 ||
		!may_move(x, counter_get(&o->compares_pinned)))
		return false;
	if (!is_ejected)
		atomic_compare_exchange_strong(allowed, &left, left - 1);
	x->outcome.is_trial = true;
	x->outcome.is_comparison = !is_ejected;
	x->outcome.tried_server = x->assigned.server_id;
	x->outcome.waited_ms = symptom == OUTLIER_DELAYS ? (uint32_t)(waited_us(x) / 1000) : 0;
	return true;
}

static void end_trial(struct http_exchange *x, enum outlier_count result)
{
	if (x->outcome.is_trial)
		counter_add(&outcomes_of(x, x->outcome.tried_server)->counts[result], 1);
	x->outcome.is_trial = false;
}

static void refute_if_slow(struct http_exchange *x)
{
	if (x->outcome.waited_ms > 0 && TRIAL_FACTOR * waited_us(x) / 1000 > x->outcome.waited_ms)
		end_trial(x, OUTLIER_REFUTED);
}

/* --- the end of an attempt --- */

static void count_if_rotated_write(struct http_exchange *x)
{
	const struct snapshot_backend *b =
		&loop_snapshot(x->conn->loop)->backends[x->assigned.backend];
	const struct balancer_state *choice = &x->proxy->dispatch.choice;

	count(x, OUTLIER_BAD_ROTATED,
		outcome_class(x) == OUTLIER_WRITE && !choice->has_preferred && b->conf &&
			balancer_algo(b, choice->balance) == BALANCE_ROUNDROBIN);
}

static void count_failure(struct http_exchange *x, bool is_refusal)
{
	count(x, OUTLIER_FAILED, 1);
	count(x, OUTLIER_FAILED_READS, outcome_class(x) == OUTLIER_READ);
	count(x, OUTLIER_REFUSED, is_refusal);
	count_if_rotated_write(x);
	alert(x, OUTLIER_FAILURES);
}

bool outcome_unusual_response(struct http_exchange *x, unsigned status)
{
	bool has_failed = outlier_is_failure(status), was_late = is_late(x);

	refute_if_slow(x);
	/* A sibling may refuse or redirect a request only because it lacks the session. */
	end_trial(x, has_failed || (x->outcome.is_comparison && status >= 300 && status != 304)
			     ? OUTLIER_REFUTED
			     : OUTLIER_CONFIRMED);
	if (!x->assigned.holds_slot)
		return false;
	set_gauge(x, 0);
	if (has_failed) {
		count_failure(x, status == 503 || status == 504);
		return begin_trial(x, OUTLIER_FAILURES);
	}
	outcome_count_served(x);
	if (was_late) {
		count(x, OUTLIER_SERVED_LATE + outcome_class(x), 1);
		count(x, OUTLIER_SERVED_LATE_US + outcome_class(x), waited_us(x));
	}
	return false;
}

void outcome_fail(struct http_exchange *x, enum end_reason reason)
{
	if (!x->assigned.holds_slot || x->status != 0 ||
		(reason != END_SERVER_RESET && reason != END_ANSWER_MALFORMED &&
			reason != END_ANSWER_TIMEOUT))
		return;
	end_trial(x, OUTLIER_REFUTED);
	count_failure(x, reason == END_ANSWER_TIMEOUT);
}

void outcome_stop_waiting(struct http_exchange *x)
{
	if (is_late(x) && (x->reason == END_CLIENT_CLOSED || x->reason == END_CLIENT_RESET)) {
		count(x, OUTLIER_ABANDONED, 1);
		counter_add(&x->conn->loop->counters->servers[x->assigned.server_id].abandoned, 1);
		count_if_rotated_write(x);
		alert(x, OUTLIER_LOSSES);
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

bool outcome_review(struct http_exchange *x)
{
	uint64_t trial_ms = counter_get(&outcomes_of(x, x->assigned.server_id)->trial_ms);
	uint64_t waited_ms = waited_us(x) / 1000;

	x->review_at = MONO_NEVER;
	if (is_late(x) && awaits_server(x)) {
		/* An upload can continue, as when its client stops waiting for 100 Continue. */
		if (!x->request_body.done)
			x->review_at = mono_add_ms(loop_now(x->conn->loop), OUTLIER_LATE_MS);
		return begin_trial(x, OUTLIER_DELAYS);
	}
	if (!awaits_server(x) || waited_ms < OUTLIER_LATE_MS) {
		bool is_active = waited_ms < UPLOAD_GAP_MS;

		set_gauge(x, is_active && !awaits_server(x) && x->proxy->upstream->connected
				     ? OUTLIER_UPLOADING
				     : 0);
		x->review_at = mono_add_ms(awaits_server(x) ? x->active : loop_now(x->conn->loop),
			is_active ? OUTLIER_LATE_MS : UPLOAD_GAP_MS);
		return false;
	}
	set_gauge(x, OUTLIER_WAITING + outcome_class(x));
	count(x, OUTLIER_LATE, 1);
	refute_if_slow(x);
	alert(x, OUTLIER_DELAYS);
	x->review_at = mono_add_ms(x->active, trial_ms > 0 ? trial_ms : TRIAL_MIN_MS);
	return false;
}
