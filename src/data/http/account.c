#include "config-build.h"

#include "data/http/account.h"

#include "data/http/failure.h"
#include "data/http/hop.h"
#include "data/io/loop.h"
#include "data/io/records.h"
#include "http/bytes.h"
#include "http/query.h"
#include "http/template.h"
#include "outlier/counts.h"
#include "top/table.h"

#include <sys/param.h>

static struct counters_listener *listener_of(struct http_conn *c)
{
	return &c->loop->counters->listeners[c->listener];
}

static struct counters_backend *backend_of(struct http_exchange *x)
{
	return &x->conn->loop->counters->backends[x->assigned.backend];
}

static struct counters_server *server_of(struct http_exchange *x)
{
	return &x->conn->loop->counters->servers[x->assigned.server_id];
}

/* Codes above 599 count as 5xx (RFC 9110 15). */
static unsigned status_class(const struct http_exchange *x)
{
	return x->status < 600 ? x->status / 100u - 1 : COUNTERS_STATUS_CLASSES - 1;
}

void http_account_read(struct http_conn *c, size_t n)
{
	c->active = loop_now(c->loop);
	c->bytes_in += n;
	counter_add(&listener_of(c)->bytes_in, n);
}

void http_account_body(struct http_exchange *x, size_t n)
{
	x->bytes_in += n;
	assignment_count_bytes(&x->assigned, x->conn->loop, true, n);
}

void http_account_sent(struct http_conn *c, size_t n)
{
	c->active = loop_now(c->loop);
	c->bytes_out += n;
	counter_add(&listener_of(c)->bytes_out, n);
}

void http_account_response(struct http_exchange *x, size_t n)
{
	struct counters_outcomes *outcomes = x->conn->loop->counters->outcomes;

	x->bytes_out += n;
	assignment_count_bytes(&x->assigned, x->conn->loop, false, n);
	if (x->assigned.holds_slot && x->status != 0 && x->status < 500)
		counter_add(&outcomes[x->assigned.server_id].counts[OUTLIER_GOOD_BYTES], n);
}

/* --- server counters --- */

static uint32_t age_us(struct http_exchange *x)
{
	uint64_t us = mono_diff_us(x->started, loop_now(x->conn->loop));

	if (us == 0)
		return 1; /* as conn_age_us() */
	return us < UINT32_MAX ? (uint32_t)us : UINT32_MAX;
}

void http_account_backend_opened(struct http_exchange *x)
{
	if (x->restart.is_session_counted) {
		x->restart.is_session_counted = false;
		return;
	}
	counter_add(&backend_of(x)->opened, 1);
	counter_add(&backend_of(x)->bytes_in, x->bytes_in);
}

void http_account_backend_left(struct http_exchange *x)
{
	assignment_count_end(&x->assigned, x->conn->loop, END_ANSWERED, false, x->started);
	x->assigned = ASSIGNMENT_NONE;
	x->restart.is_session_counted = false;
}

void http_account_server_opened(struct http_exchange *x)
{
	x->connect_us = age_us(x);
	if (x->assigned.holds_slot)
		assignment_count_open(&x->assigned, x->conn->loop, x->active, x->bytes_in);
}

void http_account_server_reused(struct http_exchange *x)
{
	http_account_server_opened(x);
	counter_add(&server_of(x)->reused, 1);
}

void http_account_first_byte(struct http_exchange *x)
{
	x->first_byte_us = age_us(x);
	if (!x->assigned.holds_slot)
		return;
	/* A restart must not raise the alerts for a slow backend. */
	counters_observe(&backend_of(x)->first_byte,
		x->first_byte_us - (x->restart.since.us ? x->connect_us : 0));
	/* The wait at an earlier server must not make this one look slow. */
	counters_observe(&server_of(x)->first_byte,
		x->first_byte_us - (x->deliveries > 0 || x->restart.since.us ? x->connect_us : 0));
	counter_add(&server_of(x)->answers[status_class(x)], 1);
	counters_count_code(server_of(x)->codes, x->status);
}

static bool is_response_error(const struct http_exchange *x)
{
	if (x->reason == END_SILENCE_TIMEOUT || x->reason == END_IDLE_TIMEOUT)
		return x->status == 504; /* the server has stopped reading the request */
	return x->reason == END_SERVER_RESET || x->reason == END_ANSWER_MALFORMED ||
	       x->reason == END_ANSWER_TIMEOUT;
}

/* Any client can get 501 with an unusual method, and many servers end a WebSocket with a reset. */
static bool is_harmless_failure(const struct http_exchange *x)
{
	if (x->phase == HTTP_PHASE_TUNNEL)
		return x->reason == END_SERVER_RESET;
	return x->first_byte_us != 0 && x->request.method != HTTP_GET && x->status >= 500 &&
	       !outlier_is_failure(x->status);
}

/* A deliberate close comes at once. A late one is a crash, or a worker that was killed. */
static bool was_dropped(const struct http_exchange *x)
{
	return x->reason == END_SERVER_RESET && x->first_byte_us == 0 && !x->outcome.is_overdue;
}

static void end_at_server(struct http_exchange *x)
{
	struct counters_server *s = server_of(x);

	if (is_response_error(x))
		counter_add(&s->response_errors, 1);
	if (is_harmless_failure(x))
		counter_add(&s->harmless, 1);
	if (was_dropped(x))
		counter_add(&s->dropped, 1);
	if (is_response_error(x) || (x->first_byte_us != 0 && x->status >= 500))
		counter_add(&s->failed, 1);
	if (x->reason == END_SERVER_RESET)
		counter_add(&s->server_aborts, 1);
	if (x->reason == END_CLIENT_RESET || x->reason == END_CLIENT_CLOSED)
		counter_add(&s->client_aborts, 1);
	if (x->first_byte_us == 0)
		return;
	counter_add(&s->connect_us_sum, x->connect_us);
	counter_add(&s->first_byte_us_sum, x->first_byte_us);
	counter_add(&s->total_us_sum, age_us(x));
	counter_add(&s->timed, 1);
}

static void end_at_backend(struct http_exchange *x)
{
	struct counters_backend *b = backend_of(x);

	if (x->reason == END_SERVER_TLS)
		counter_add(&b->connect_errors, 1);
	if (x->status != 0)
		counter_add(&b->answers[status_class(x)], 1);
	counters_count_code(b->codes, x->status);
	if (is_harmless_failure(x))
		counter_add(&b->harmless, 1);
	if (was_dropped(x))
		counter_add(&b->dropped, 1);
	assignment_count_end(&x->assigned, x->conn->loop, x->reason,
		(x->status >= 500 && !(x->reason == END_SERVER_TLS && x->has_unknown_host)) ||
			is_response_error(x),
		x->started);
}

/* --- access log fields --- */

static size_t keep(struct http_log_text *log, size_t at, struct span text, size_t max)
{
	size_t n = text.n < max ? text.n : max;

	if (n > 0)
		memcpy(log->bytes + at, text.p, n);
	return n;
}

static struct span header_of(const struct http_head *h, struct span bytes, enum http_field_id id)
{
	for (unsigned i = 0; i < h->n_fields; i++)
		if (h->fields[i].id == id)
			return http_part(bytes, h->fields[i].value);
	return span_of(NULL, 0);
}

/* Saves fields in the record's order. The host is saved even without a log, for refusal events. */
static void keep_host(struct http_exchange *x)
{
	x->log.host_len = (uint8_t)keep(&x->log, 0, x->request.authority, ACCESS_NAME_MAX);
}

static struct span referer_of(const struct http_head *h, struct span bytes)
{
	for (unsigned i = 0; i < h->n_fields; i++)
		if (http_is(http_part(bytes, h->fields[i].name), "referer"))
			return http_part(bytes, h->fields[i].value);
	return span_of(NULL, 0);
}

/* Leaves out a URL's user, password and fragment, which the log does not have for a request either. A space ends
 * the URL too, because it would end the masking of a value. */
static size_t keep_referer(struct http_log_text *log, size_t at, struct span url)
{
	size_t n_origin, host, n;
	const uint8_t *sign, *slash;

	if (url.n == 0)
		return 0;
	url = http_take_until(&url, '#');
	n_origin = memchr(url.p, '@', url.n) ? http_origin_length(url) : 0;
	sign = memrchr(url.p, '@', n_origin);
	slash = memrchr(url.p, '/', n_origin);
	host = sign ? (size_t)(sign + 1 - url.p) : 0;
	n = keep(log, at, span_of(url.p, sign && slash ? (size_t)(slash + 1 - url.p) : 0),
		ACCESS_REFERER_MAX);
	url = span_of(url.p + host, url.n - host);
	return n + keep(log, at + n, http_take_until(&url, ' '), ACCESS_REFERER_MAX - n);
}

static void keep_log_text(struct http_exchange *x, struct span bytes)
{
	struct http_log_text *log = &x->log;
	struct span target = http_part(bytes, x->head.target);
	struct span method = x->asks_tunnel ? span_str("CONNECT") /* the original method */
					    : http_part(bytes, x->head.method);
	size_t n = log->host_len;

	n += log->method_len = (uint8_t)keep(log, n, method, ACCESS_METHOD_MAX);
	n += log->path_len = (uint16_t)keep(log, n, target, ACCESS_PATH_MAX);
	n += log->agent_len = (uint16_t)keep(
		log, n, header_of(&x->head, bytes, HTTP_USER_AGENT), ACCESS_AGENT_MAX);
	log->referer_len = (uint16_t)keep_referer(log, n, referer_of(&x->head, bytes));
}

void http_account_request_id(struct http_exchange *x, struct span head)
{
	x->log.request_id_len = 0;
	while (head.n > 0) {
		struct span line = http_take_until(&head, '\n');

		if (!http_is(http_take_until(&line, ':'), "x-request-id"))
			continue;
		line = http_trim(http_take_until(&line, '\r'));
		x->log.request_id_len = (uint8_t)MIN(line.n, sizeof(x->log.request_id));
		memcpy(x->log.request_id, line.p, x->log.request_id_len);
		return;
	}
}

static bool is_member(struct http_conn *c, const struct addr *a)
{
	return proxy_trust_source(loop_snapshot(c->loop)->proxy_trust, a) != PROXY_SOURCE_CLIENT;
}

static bool has_agent(const struct http_exchange *x, struct span bytes, struct span product)
{
	struct span agent = header_of(&x->head, bytes, HTTP_USER_AGENT);

	return agent.n >= product.n && memcmp(agent.p, product.p, product.n) == 0;
}

bool http_has_test_agent(const struct http_exchange *x, struct span bytes)
{
	return has_agent(x, bytes, span_str(FAILURE_TEST_AGENT));
}

/* Any client can send the User-Agent, so the request must also come from a member's machine. */
static bool is_member_probe(struct http_exchange *x, struct span bytes)
{
	struct http_conn *c = x->conn;

	if (!has_agent(x, bytes, span_str("aegislb")))
		return false;
	return is_member(c, &c->client) ||
	       (addr_is_loopback(&c->client) && (c->hop || is_member(c, &c->via)));
}

void http_account_request(struct http_exchange *x, struct span bytes)
{
	counter_add(&listener_of(x->conn)->requests, 1);
	keep_host(x);
	x->is_probe = is_member_probe(x, bytes);
	x->is_test = x->is_probe && http_has_test_agent(x, bytes);
	x->is_root = (x->request.method == HTTP_GET || x->request.method == HTTP_HEAD) &&
		     span_eq(x->request.path, span_str("/")) && x->request.query.n == 0;
	if (!x->conn->link.tls) /* the header is gone when a sample needs it */
		x->claims_https =
			http_is(header_of(&x->head, bytes, HTTP_X_FORWARDED_PROTO), "https");
	if (x->conn->loop->logs_access)
		keep_log_text(x, bytes);
	else /* for `show top` */
		x->log.path_len = (uint16_t)keep(
			&x->log, x->log.host_len, http_part(bytes, x->head.target), TOP_PATH_MAX);
}

void http_account_bad_head(struct http_exchange *x, struct span bytes)
{
	x->conn->requests++;
	x->bytes_in = bytes.n;
	if (x->conn->loop->logs_access)
		keep_log_text(x, bytes);
}

/* --- finished requests and connections --- */

static struct access_record record_of(struct http_conn *c)
{
	return (struct access_record){
		.client = c->client,
		.server_id = UINT32_MAX,
		.generation = pins_generation(&c->loop->pins, c->pin)->number,
		.listener = c->listener,
		.backend = UINT16_MAX,
		.route = -1,
		.version = ACCESS_HTTP_NONE,
	};
}

static void record_with_texts(
	struct loop *loop, struct access_record *r, const struct http_log_text *log)
{
	uint8_t texts[ACCESS_TEXTS_MAX];
	size_t n = 0;

	n += r->name_len = log->host_len;
	n += r->method_len = log->method_len;
	n += r->path_len = log->path_len;
	n += r->agent_len = log->agent_len;
	n += r->referer_len = log->referer_len;
	n += r->subject_len = log->subject_len;
	r->user_len = log->user_len;
	r->request_id_len = log->request_id_len;
	memcpy(texts, log->bytes, n);
	memcpy(texts + n, log->user, log->user_len);
	memcpy(texts + n + log->user_len, log->request_id, log->request_id_len);
	account_record(loop, r, texts);
}

static void record_request(struct http_exchange *x)
{
	struct http_conn *c = x->conn;
	struct access_record r = record_of(c);

	r.client = x->client;
	r.bytes_in = x->bytes_in;
	r.bytes_out = x->bytes_out;
	r.connect_us = x->connect_us;
	r.first_byte_us = x->first_byte_us;
	r.retries = x->assigned.retries;
	r.restart_wait_ms = x->restart.waited_ms;
	if (x->phase == HTTP_PHASE_RESTART)
		r.restart_wait_ms +=
			(uint32_t)(mono_diff_us(x->restart.queued_at, loop_now(c->loop)) / 1000);
	r.total_us = mono_diff_us(x->started, loop_now(c->loop));
	r.server_id = x->assigned.server_id;
	r.generation = http_exchange_generation(x)->number;
	r.backend = x->assigned.backend;
	r.listener = x->listener;
	r.route = x->route;
	r.reason = x->reason;
	r.status = x->status;
	r.has_alpn = link_alpn(&c->link).n > 0;
	r.is_secure = http_conn_is_secure(c);
	r.peer_node = x->peer_node;
	r.is_from_peer = c->hop != NULL;
	if (c->hop && c->hop->header.major > 1)
		r.version = c->hop->header.major == 3 ? ACCESS_HTTP_3 : ACCESS_HTTP_2;
	else if (!x->protocol->is_http1)
		r.version = http_conn_is_http3(c) ? ACCESS_HTTP_3 : ACCESS_HTTP_2;
	else if (x->is_request)
		r.version = x->request.minor == 0 ? ACCESS_HTTP_1_0 : ACCESS_HTTP_1_1;
	record_with_texts(c->loop, &r, &x->log);
}

static void keep_refusal(struct http_exchange *x)
{
	struct http_conn *c = x->conn;
	struct span bytes = http_buffer_held(*x->in);
	struct refusal_info e = {.client = x->client, .listener = c->listener, .reason = x->reason};
	size_t n_name = x->log.host_len < sizeof(e.name) ? x->log.host_len : sizeof(e.name) - 1;
	uint8_t masked[HTTP_MASKED_SIZE(sizeof(e.bytes))];

	memcpy(e.name, x->log.bytes, n_name);
	bytes = http_query_mask(
		span_of(bytes.p, MIN(bytes.n, sizeof(e.bytes))), sizeof(e.bytes), masked);
	e.n_bytes = (uint8_t)MIN(bytes.n, sizeof(e.bytes));
	if (bytes.n > 0)
		memcpy(e.bytes, bytes.p, e.n_bytes);
	refusals_add(&c->loop->refusals, &e, loop_now(c->loop));
}

static bool is_client_cert_error(enum end_reason reason)
{
	return reason >= END_CLIENT_CERT_MISSING && reason <= END_CLIENT_CERT_NO_CRL;
}

static bool is_refused(enum end_reason reason)
{
	return reason == END_REQUEST_MALFORMED || reason == END_REQUEST_TOO_LARGE ||
	       reason == END_REQUEST_UNSUPPORTED || reason == END_REQUEST_TIMEOUT ||
	       reason == END_REQUEST_CLOSED || reason == END_NO_ROUTE ||
	       reason == END_REWRITE_REFUSED || reason == END_MISDIRECTED ||
	       is_client_cert_error(reason);
}

static bool is_denied(enum end_reason reason)
{
	return reason == END_SOURCE_REFUSED || reason == END_LIMIT_REQUESTS ||
	       reason == END_LIMIT_UNKNOWN || reason == END_CHALLENGED;
}

void http_account_upstream_end(struct http_exchange *x)
{
	if (x->assigned.server_id != UINT32_MAX)
		end_at_server(x);
	if (assignment_has_backend(&x->assigned))
		end_at_backend(x);
}

/* A request that passes two nodes counts on one of them: on the first if it is forwarded, and on the second if
 * that is a server of the first. Only the first knows that the second has failed to respond. */
static bool counts_for_top(struct http_exchange *x, const struct config_route *r)
{
	struct loop *loop = x->conn->loop;
	bool is_own_error = x->status >= 500 && x->first_byte_us == 0;
	const struct snapshot_server *server =
		loop_snapshot(loop)->directory ? assignment_server(&x->assigned, loop) : NULL;

	return x->is_request && !x->is_probe && !x->conn->is_check && !x->conn->hop &&
	       (!server || !server->is_member || is_own_error) &&
	       !(r && config_route_describes_node(r));
}

static void count_for_top(struct http_exchange *x)
{
	const struct config_route *r =
		x->route >= 0 ? &http_exchange_listener(x)->routes[x->route] : NULL;
	const struct http_log_text *log = &x->log;
	struct top_request q;
	uint32_t us;

	if (!counts_for_top(x, r))
		return;
	us = x->first_byte_us ? x->first_byte_us : age_us(x);
	q.host = span_of(log->bytes, log->host_len);
	q.target = r && r->private_path
			   ? span_str("/(hidden)")
			   : span_of(log->bytes + log->host_len + log->method_len, log->path_len);
	addr_to_ipv6(&x->client, q.client);
	q.counts = (struct top_counts){.requests = 1,
		.bytes = x->bytes_in + x->bytes_out,
		.errors = x->status >= 500 || (x->status == 0 && http_client_gave_up(x)) ||
			  (x->reason != END_ANSWERED && x->phase != HTTP_PHASE_TUNNEL &&
				  is_response_error(x)),
		.client_errors = x->status / 100 == 4,
		.sum_us = us,
		.max_us = us};
	top_table_add(x->conn->loop->top, loop_now(x->conn->loop), &q);
}

void http_account_end(struct http_exchange *x)
{
	struct counters_listener *l = listener_of(x->conn);

	if (x->status != 0)
		counter_add(&l->answers[status_class(x)], 1);
	if (is_refused(x->reason)) {
		counter_add(&l->refused_request, 1);
		keep_refusal(x);
	}
	if (x->reason == END_BANNED && x->status == 403)
		counter_add(&l->banned, 1);
	if (is_denied(x->reason))
		counter_add(&l->denied, 1);
	if (x->reason != END_ANSWERED || x->status >= 500 || x->added_for || x->folder.cause)
		http_failure_of_exchange(x);
	http_account_upstream_end(x);
	counter_add(&x->conn->loop->counters->requests_ended[x->reason], 1);
	count_for_top(x);
	if (x->conn->loop->logs_access)
		record_request(x);
}

static bool is_refused_at_door(enum end_reason reason)
{
	return reason == END_PROXY_MISSING || reason == END_PROXY_MALFORMED ||
	       reason == END_PROXY_REFUSED || reason == END_HELLO_NOT_TLS ||
	       (reason >= END_TLS_TIMEOUT && reason <= END_TLS_FAILED) ||
	       is_client_cert_error(reason);
}

void http_account_close(struct http_conn *c, enum end_reason reason)
{
	struct loop *loop = c->loop;
	struct access_record r;

	if (c->hop) /* a connection from another node */
		return;
	link_account(&c->link, loop, &listener_of(c)->transport);
	if (is_refused_at_door(reason))
		counter_add(&listener_of(c)->refused_request, 1);
	if (reason == END_LIMIT_PER_SOURCE || reason == END_LIMIT_RATE)
		counter_add(&listener_of(c)->refused_limit, 1);
	if (reason != END_CLIENT_CLOSED)
		http_failure_of_conn(c, reason);
	counter_add(&loop->counters->ended[reason], 1);
	counter_add(&listener_of(c)->closed, 1);
	if (!loop->logs_access || c->requests > 0)
		return;
	r = record_of(c);
	r.bytes_in = c->bytes_in;
	r.bytes_out = c->bytes_out;
	r.total_us = mono_diff_us(c->started, loop_now(loop));
	r.reason = (uint8_t)reason;
	account_record(loop, &r, NULL);
}
