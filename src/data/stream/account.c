#include "data/stream/account.h"

#include "data/io/records.h"
#include "data/stream/handshake.h"
#include "data/stream/streams.h"
#include "net/stream.h"
#include "net/transport.h"
#include "runtime/access_record.h"

#include <string.h>
#include <sys/param.h>

static struct counters_listener *listener_of(struct conn *c)
{
	return &c->streams->loop->counters->listeners[conn_listener(c)];
}

static struct counters_backend *backend_of(struct conn *c)
{
	return c->backend == UINT16_MAX ? NULL : &c->streams->loop->counters->backends[c->backend];
}

static struct counters_server *server_of(struct conn *c)
{
	return c->server_id == UINT32_MAX ? NULL
					  : &c->streams->loop->counters->servers[c->server_id];
}

static void add_from_client(struct conn *c, size_t n)
{
	struct counters_backend *b = backend_of(c);
	struct counters_server *s = server_of(c);

	counter_add(&listener_of(c)->bytes_in, n);
	if (b)
		counter_add(&b->bytes_in, n);
	if (s)
		counter_add(&s->bytes_in, n);
}

static void add_to_client(struct conn *c, size_t n)
{
	struct counters_backend *b = backend_of(c);
	struct counters_server *s = server_of(c);

	counter_add(&listener_of(c)->bytes_out, n);
	if (b)
		counter_add(&b->bytes_out, n);
	if (s)
		counter_add(&s->bytes_out, n);
}

void account_bytes(struct conn *c, unsigned side, size_t n)
{
	c->side[side].bytes += n;
	if (side == CLIENT)
		add_from_client(c, n);
	else
		add_to_client(c, n);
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

void account_chosen(struct conn *c)
{
	counter_add(&server_of(c)->chosen, 1);
}

void account_retry(struct conn *c, bool same_server)
{
	struct counters_backend *b = backend_of(c);
	struct counters_server *s = server_of(c);

	if (same_server) {
		counter_add(&b->retries, 1);
		counter_add(&s->retries, 1);
	} else {
		counter_add(&b->redispatches, 1);
		counter_add(&s->redispatches, 1);
	}
}

void account_server_opened(struct conn *c)
{
	struct counters_server *s = server_of(c);

	c->connected = true;
	c->side[SERVER].ready_us = conn_age_us(c);
	counters_observe(
		&backend_of(c)->connect, mono_diff_us(c->hello->since, loop_now(c->streams->loop)));
	counter_add(&s->opened, 1);
	counter_add(&s->bytes_in, c->side[CLIENT].bytes);
	atomic_store_explicit(
		&s->last_session_s, loop_now(c->streams->loop).us / 1000000, memory_order_relaxed);
}

void account_server_closed(struct conn *c)
{
	if (c->connected)
		counter_add(&server_of(c)->closed, 1);
	c->connected = false;
}

void account_first_byte(struct conn *c)
{
	c->first_byte_us = conn_age_us(c);
	counters_observe(&backend_of(c)->first_byte, c->first_byte_us);
	counters_observe(&server_of(c)->first_byte, c->first_byte_us);
}

/* --- the end --- */

static bool is_refused_request(enum end_reason reason)
{
	return reason >= END_HELLO_TIMEOUT && reason <= END_PROXY_REFUSED;
}

static void record_refusal(struct conn *c, enum end_reason reason)
{
	struct refusal_info e = {
		.client = c->client, .listener = conn_listener(c), .reason = reason};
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
		if (c->side[CLIENT].bytes >
			0) /* who only looks whether the port is open is no error */
			record_refusal(c, reason);
	}
	if (c->side[CLIENT].tls && !backend_of(c) && reason >= END_TLS_TIMEOUT) {
		counter_add(&l->refused_request, 1);
		record_refusal(c, reason);
	}
	if (reason == END_SOURCE_REFUSED && c->step != STEP_INSPECT) {
		counter_add(&l->denied, 1);
		record_refusal(c, reason);
	}
	if (reason == END_LIMIT_PER_SOURCE || reason == END_LIMIT_RATE ||
		((reason == END_BANNED || reason == END_SOURCE_REFUSED) && c->step == STEP_INSPECT))
		counter_add(&l->refused_limit, 1);
	counter_add(&l->closed, 1);
}

/* A server that closes with unread input sends a reset. That is a normal end after the client has
 * closed. It is also normal in TLS passthrough, where the unread input is the client's close_notify
 * and encryption hides whether the response was complete. */
static bool is_response_error(const struct conn *c, enum end_reason reason)
{
	return reason == END_SERVER_RESET &&
	       (c->side[SERVER].bytes == 0 || (c->opaque && !c->side[CLIENT].eof));
}

static bool found_no_server(enum end_reason reason)
{
	return reason == END_NO_SERVER || reason == END_SERVERS_FULL || reason == END_QUEUE_FULL ||
	       reason == END_CONNECT_FAILED || reason == END_CONNECT_TIMEOUT ||
	       reason == END_SERVER_TLS;
}

static void end_at_backend(struct conn *c, enum end_reason reason)
{
	struct counters_backend *b = backend_of(c);

	if (!b)
		return;
	if (reason == END_CONNECT_FAILED || reason == END_CONNECT_TIMEOUT)
		counter_add(&b->connect_errors, 1);
	if (reason == END_NO_SERVER)
		counter_add(&b->no_server, 1);
	if (reason == END_SERVERS_FULL)
		counter_add(&b->full, 1);
	if (reason == END_QUEUE_FULL)
		counter_add(&b->queue_full, 1);
	if (found_no_server(reason) || is_response_error(c, reason))
		counter_add(&b->failed, 1);
	counters_observe(&b->total, mono_diff_us(c->started, loop_now(c->streams->loop)));
	counter_add(&b->closed, 1);
}

static void end_at_server(struct conn *c, enum end_reason reason)
{
	struct counters_server *s = server_of(c);

	if (!c->connected)
		return;
	if (is_response_error(c, reason)) {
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
	counter_add(&s->total_us_sum, mono_diff_us(c->started, loop_now(c->streams->loop)));
	counter_add(&s->timed, 1);
	account_server_closed(c);
}

/* The snapshot tells at no cost, unless the server was taken out of it since. */
struct addr account_server_addr(struct conn *c)
{
	struct addr addr = {.family = AF_UNSPEC};
	unsigned place = c->side[SERVER].index;
	const struct snapshot_backend *b;

	if (c->server_id == UINT32_MAX)
		return addr;
	b = &loop_snapshot(c->streams->loop)->backends[c->backend];
	if (place < b->n_servers && b->servers[place].id == c->server_id &&
		!conn_config(c)->preserve_port)
		return b->servers[place].addr;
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
		.total_us = mono_diff_us(c->started, loop_now(loop)),
		.client = c->client,
		.server = account_server_addr(c),
		.server_id = c->server_id,
		.generation = conn_generation(c)->number,
		.listener = conn_listener(c),
		.backend = c->backend,
		.route = c->route,
		.reason = (uint8_t)reason,
		.retries = c->retries,
	};

	stream_local(conn_fd(c, CLIENT), &r.local);
	r.name_len = (uint8_t)name_pair_sni(c->names).n;
	r.alpn_len = (uint8_t)name_pair_alpn(c->names).n;
	if (c->side[CLIENT].tls && backend_of(c))
		record_with_subject(c, &r);
	else
		account_record(loop, &r, name_pair_sni(c->names).p);
}

void account_end(struct conn *c, enum end_reason reason)
{
	struct loop *loop = c->streams->loop;

	if (loop->logs_access)
		record_end(c, reason);
	account_transport(loop, &listener_of(c)->transport, conn_fd(c, CLIENT));
	if (c->connected)
		account_transport(loop, &backend_of(c)->transport, conn_fd(c, SERVER));
	counter_add(&loop->counters->ended[reason], 1);
	end_at_server(c, reason);
	end_at_backend(c, reason);
	end_at_listener(c, reason);
}
