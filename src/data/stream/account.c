#include "data/stream/account.h"

#include "data/io/records.h"
#include "data/stream/failure.h"
#include "data/stream/handshake.h"
#include "data/stream/streams.h"
#include "net/stream.h"
#include "net/transport.h"
#include "runtime/access_record.h"

#include <string.h>
#include <sys/param.h>

static struct counters_listener *listener_of(struct conn *c)
{
	return &c->streams->loop->counters->listeners[c->listener];
}

static struct counters_backend *backend_of(struct conn *c)
{
	return &c->streams->loop->counters->backends[c->assigned.backend];
}

static struct counters_server *server_of(struct conn *c)
{
	return &c->streams->loop->counters->servers[c->assigned.server_id];
}

void account_bytes(struct conn *c, unsigned side, size_t n)
{
	c->side[side].bytes += n;
	counter_add(side == CLIENT ? &listener_of(c)->bytes_in : &listener_of(c)->bytes_out, n);
	assignment_count_bytes(&c->assigned, c->streams->loop, side == CLIENT, n);
}

void account_hello(struct conn *c)
{
	if (c->hello && c->side[CLIENT].bytes == 0)
		account_bytes(c, CLIENT, c->hello->len);
}

void account_backend_opened(struct conn *c)
{
	counter_add(&backend_of(c)->opened, 1);
	counter_add(&backend_of(c)->bytes_in, c->side[CLIENT].bytes);
}

void account_backend_left(struct conn *c)
{
	counter_add(&backend_of(c)->closed, 1);
}

void account_server_opened(struct conn *c)
{
	c->side[SERVER].ready_us = conn_age_us(c);
	assignment_count_open(
		&c->assigned, c->streams->loop, c->hello->since, c->side[CLIENT].bytes);
}

void account_first_byte(struct conn *c)
{
	c->first_byte_us = conn_age_us(c);
	counters_observe(&backend_of(c)->first_byte, c->first_byte_us);
	counters_observe(&server_of(c)->first_byte, c->first_byte_us);
}

/* --- the end of a connection --- */

static bool is_refused_request(enum end_reason reason)
{
	return reason >= END_HELLO_TIMEOUT && reason <= END_PROXY_REFUSED;
}

static void record_refusal(struct conn *c, enum end_reason reason)
{
	struct refusal_info e = {.client = c->client, .listener = c->listener, .reason = reason};
	struct span name = name_pair_sni(c->names);

	if (name.n > 0)
		memcpy(e.name, name.p, MIN(name.n, sizeof(e.name) - 1));
	if (c->hello) {
		e.n_bytes = (uint8_t)MIN(c->hello->len, sizeof(e.bytes));
		memcpy(e.bytes, hello_bytes(c->hello), e.n_bytes);
	}
	refusals_add(&c->streams->loop->refusals, &e, loop_now(c->streams->loop));
}

static void end_at_listener(struct conn *c, enum end_reason reason)
{
	struct counters_listener *l = listener_of(c);

	if (is_refused_request(reason)) {
		counter_add(&l->refused_request, 1);
		if (c->side[CLIENT].bytes > 0) /* a port probe sends nothing and is not recorded */
			record_refusal(c, reason);
	}
	if (c->side[CLIENT].tls && !assignment_has_backend(&c->assigned) &&
		reason >= END_TLS_TIMEOUT) {
		counter_add(&l->refused_request, 1);
		record_refusal(c, reason);
	}
	if (reason == END_SOURCE_REFUSED && c->step != STEP_INSPECT) {
		counter_add(&l->denied, 1);
		record_refusal(c, reason);
	}
	if (reason == END_SERVER_TLS && c->hello && c->hello->awaits_postgres)
		record_refusal(c, reason); /* `diagnose` reports the declined SSLRequest */
	if (reason == END_LIMIT_PER_SOURCE || reason == END_LIMIT_RATE ||
		((reason == END_BANNED || reason == END_SOURCE_REFUSED) && c->step == STEP_INSPECT))
		counter_add(&l->refused_limit, 1);
	counter_add(&l->closed, 1);
}

bool account_is_response_error(const struct conn *c, enum end_reason reason)
{
	return reason == END_SERVER_RESET &&
	       (c->side[SERVER].bytes == 0 || (c->opaque && !c->side[CLIENT].eof));
}

static bool found_no_server(enum end_reason reason)
{
	return reason == END_NO_SERVER || reason == END_SERVERS_FULL || reason == END_QUEUE_FULL ||
	       reason == END_CONNECT_FAILED || reason == END_CONNECT_TIMEOUT ||
	       reason == END_SERVER_TLS || reason == END_KEEPER_BUSY;
}

static void end_at_server(struct conn *c, enum end_reason reason)
{
	struct counters_server *s = server_of(c);

	if (account_is_response_error(c, reason)) {
		counter_add(&s->response_errors, 1);
		counter_add(&s->failed, 1);
	}
	if (reason == END_SERVER_RESET ||
		(reason == END_SERVER_CLOSED && c->side[SERVER].bytes == 0))
		counter_add(&s->server_aborts, 1);
	if (reason == END_CLIENT_RESET)
		counter_add(&s->client_aborts, 1);
	counter_add(&s->connect_us_sum, c->side[SERVER].ready_us - c->side[CLIENT].ready_us);
	counter_add(&s->first_byte_us_sum, c->first_byte_us);
	counter_add(&s->total_us_sum, conn_total_us(c));
	counter_add(&s->timed, 1);
}

struct addr account_server_addr(struct conn *c)
{
	const struct snapshot_server *server = assignment_server(&c->assigned, c->streams->loop);
	struct addr addr = {.family = AF_UNSPEC};

	if (server && !conn_config(c)->preserve_port)
		return server->addr; /* saves a system call */
	if (c->step == STEP_MIRRORED)
		return mirror_peer_addr(&c->mirror.slot->end[SERVER].tuple);
	if (conn_fd(c, SERVER) >= 0)
		stream_peer(conn_fd(c, SERVER), &addr);
	return addr;
}

static void record_with_subject(struct conn *c, struct access_record *r)
{
	uint8_t texts[ACCESS_NAME_MAX + ACCESS_ALPN_MAX + ACCESS_SUBJECT_MAX];
	struct span subject = handshake_subject(c);
	size_t n = (size_t)r->name_len + r->alpn_len;

	r->subject_len = (uint8_t)MIN(subject.n, ACCESS_SUBJECT_MAX);
	if (c->names)
		memcpy(texts, c->names->text, n);
	memcpy(texts + n, subject.p, r->subject_len);
	account_record(c->streams->loop, r, texts);
}

static void record_end(struct conn *c, enum end_reason reason)
{
	struct loop *loop = c->streams->loop;
	struct access_record r = {
		.bytes_in = c->side[CLIENT].bytes,
		.bytes_out = c->side[SERVER].bytes,
		.hello_us = c->side[CLIENT].ready_us,
		.connect_us = c->side[SERVER].ready_us,
		.first_byte_us = c->first_byte_us,
		.total_us = conn_total_us(c),
		.client = c->client,
		.server_id = c->assigned.server_id,
		.generation = conn_generation(c)->number,
		.listener = c->listener,
		.backend = c->assigned.backend,
		.route = c->route,
		.reason = (uint8_t)reason,
		.retries = c->assigned.retries,
	};

	r.name_len = (uint8_t)name_pair_sni(c->names).n;
	r.alpn_len = (uint8_t)name_pair_alpn(c->names).n;
	if (c->side[CLIENT].tls && assignment_has_backend(&c->assigned))
		record_with_subject(c, &r);
	else
		account_record(loop, &r, name_pair_sni(c->names).p);
}

void account_end(struct conn *c, enum end_reason reason)
{
	struct loop *loop = c->streams->loop;

	if (loop->logs_access)
		record_end(c, reason);
	if (reason != END_CLIENT_CLOSED)
		stream_failure_of_conn(c, reason);
	account_transport(loop, &listener_of(c)->transport, conn_fd(c, CLIENT));
	if (c->assigned.is_open) {
		account_transport(loop, &backend_of(c)->transport, conn_fd(c, SERVER));
		end_at_server(c, reason);
	}
	counter_add(&loop->counters->ended[reason], 1);
	if (assignment_has_backend(&c->assigned))
		assignment_count_end(&c->assigned, loop, reason,
			found_no_server(reason) || account_is_response_error(c, reason),
			c->started);
	end_at_listener(c, reason);
}
