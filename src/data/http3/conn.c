/* The life of an HTTP/3 connection: admission, running, timeouts, shutdown and accounting. */
#include "config-build.h"

#ifdef HAVE_HTTP3
#include "data/http/account.h"
#include "data/http3/internal.h"
#include "data/proxy/pool.h"

#include <nghttp3/nghttp3.h>
#include <ngtcp2/ngtcp2.h>
#include <stdlib.h>

enum {
	STEPS_PER_ITERATION = 4,
	HANDSHAKE_MAX_MS = 10000,
	/* PING interval during requests; below the UDP timeouts of NATs and balancers. */
	KEEP_ALIVE_MS = 10000,
	/* Minimum wait between the two GOAWAYs, for requests that are already in flight. */
	GOAWAY_MIN_MS = 200,
	GOAWAY_MAX_MS = 2000,
	/* How long a graceful close waits for the client to read a short or a long response. */
	READ_SHORT_MS = 1000,
	READ_LONG_MS = 3000,
	RETIRED_IDLE_MS = 1000, /* the idle timeout once another node is better for the client */
};

static const struct http_conn_ops conn_ops;

/* --- timeouts --- */

static uint64_t keep_alive_interval(const struct http3 *h3)
{
	uint64_t limit = ngtcp2_conn_get_remote_transport_params(h3->quic)->max_idle_timeout;
	uint64_t interval = KEEP_ALIVE_MS * NGTCP2_MILLISECONDS;

	return limit >= NGTCP2_SECONDS && limit / 2 < interval ? limit / 2 : interval;
}

void http3_update_keep_alive(struct http3 *h3)
{
	bool is_needed = h3->mux.n_exchanges > 0 || h3->retained > 0;

	if (h3->quic)
		ngtcp2_conn_set_keep_alive_timeout(
			h3->quic, is_needed ? keep_alive_interval(h3) : UINT64_MAX);
}

void http3_set_busy(struct mux *m, bool busy)
{
	struct http3 *h3 = http3_of(m);
	uint64_t idle_ms;

	if (!h3->quic)
		return;
	idle_ms = http_conn_listener(m->conn)->timeouts.idle_ms;
	if (m->conn->is_retired && (idle_ms == 0 || idle_ms > RETIRED_IDLE_MS))
		idle_ms = RETIRED_IDLE_MS;
	http3_update_keep_alive(h3);
	http_conn_set_deadline(m->conn, busy ? 0 : idle_ms);
}

/* Tests whether the client has yet to take the end of a response, and timeouts.silence allows that. */
static bool awaits_reader(const struct http3 *h3)
{
	uint64_t ms = http_conn_reader_timeout_ms(&h3->conn);

	return h3->retained > 0 &&
	       (ms == 0 || !mono_reached(loop_now(h3->conn.loop), mono_add_ms(h3->progress, ms)));
}

/* A client acknowledges data before its application reads it, and curl and Chromium discard unread data
 * when the server closes. A short response that precedes the shutdown needs no more time than the GOAWAYs
 * take, so idle connections do not delay a stop. */
void http3_allow_reading(struct http3 *h3, bool is_long)
{
	struct mono until;

	if (!is_long && h3->shutdown == HTTP3_SERVING)
		return;
	until = mono_add_ms(loop_now(h3->conn.loop), is_long ? READ_LONG_MS : READ_SHORT_MS);
	if (until.us > h3->reads_until.us)
		h3->reads_until = until;
}

static bool may_be_reading(const struct http3 *h3)
{
	return !mono_reached(loop_now(h3->conn.loop), h3->reads_until);
}

/* Handles the handshake or idle timeout. */
static void timed_out(struct http_conn *c)
{
	uint64_t idle_ms = http_conn_listener(c)->timeouts.idle_ms;
	enum end_reason reason = c->requests > 0 ? END_IDLE_TIMEOUT : END_REQUEST_TIMEOUT;
	struct http3 *h3 = http3_of(c->mux);

	if (!h3->session) {
		http_conn_finish(c, END_TLS_TIMEOUT);
	} else if (awaits_reader(h3)) {
		http_conn_set_deadline(c, idle_ms);
	} else if (h3->shutdown == HTTP3_SERVING) {
		c->ops->drain(c, reason);
		http_conn_set_deadline(c, 2 * GOAWAY_MAX_MS);
	} else if (may_be_reading(h3)) {
		http_conn_set_deadline(c, READ_LONG_MS);
	} else {
		http_conn_finish(c, reason);
	}
}

static void on_far(struct timer *t)
{
	http_conn_schedule(&container_of(t, struct http3, far)->conn);
}

static void arm_timer(struct http3 *h3)
{
	struct loop *loop = h3->conn.loop;
	struct wheel *near = &h3->server->near;
	struct mono due = {ngtcp2_conn_get_expiry(h3->quic) / 1000 + 1};

	if (h3->shutdown == HTTP3_NOTIFIED && h3->refuses_at.us < due.us)
		due = h3->refuses_at;
	if (h3->shutdown == HTTP3_REFUSING && may_be_reading(h3) && h3->reads_until.us < due.us)
		due = h3->reads_until;
	if (mono_diff_us(loop_now(loop), due) > HTTP3_NEAR_MS * 1000ull) {
		wheel_del(near, &h3->near);
		loop_set_timer(loop, &h3->far, due);
		return;
	}
	loop_stop_timer(loop, &h3->far);
	if (wheel_is_empty(near))
		wheel_advance(near, loop_now(loop), NULL, NULL);
	wheel_add(near, &h3->near, due);
}

/* --- accepting --- */

/* Connection limits count only validated addresses. Otherwise packets with a forged source could
 * lock a client out. */
bool http3_admit(struct http3 *h3)
{
	struct http_conn *c = &h3->conn;
	enum end_reason refused;

	h3->is_validated = true;
	h3->server->n_unvalidated--;
	refused = admission_enter(c->loop, c->listener, &c->client, &c->source);
	if (refused != END_NONE)
		http3_fail_transport(h3, refused, NGTCP2_CONNECTION_REFUSED);
	return refused == END_NONE;
}

static void init(struct http3 *h3, struct http3_server *server, const struct quic_path *path)
{
	const struct listener *l = &path->socket->listener;
	struct http_conn *c = &h3->conn;

	http_conn_open(c, server->http, l, &path->client, &conn_ops);
	c->local = path->local;
	c->via = path->via;
	c->step = HTTP_STEP_HTTP3;
	link_init(&c->link, -1, NULL);
	c->link.tls = tls_quic_new(l->loop, &(struct tls_listener){l->slot, l->pin});
	mux_init(&h3->mux, c, &http3_stream_ops);
	h3->server = server;
	h3->unsent_fin = -1;
	h3->socket = path->socket;
	list_init(&h3->ids);
	list_init(&h3->in_handshakes);
	wheel_timer_init(&h3->near);
	timer_init(&h3->far, on_far);
	server->n_unvalidated++;
}

static void count_opened(struct http3 *h3)
{
	struct counters_listener *counters = &h3->conn.loop->counters->listeners[h3->conn.listener];

	h3->is_counted = true;
	counter_add(&counters->accepted, 1);
	counter_add(&counters->opened, 1);
	counter_add(&counters->secured, 1);
}

/* Refuses a client before any TLS work. */
static void refuse(struct http3 *h3, const struct quic_datagram *d, const ngtcp2_pkt_hd *header)
{
	count_opened(h3);
	http3_refuse(d, header, h3->error_code);
	http_conn_finish(&h3->conn, (enum end_reason)h3->conn.reason);
}

void http3_accept(struct http3_server *server, const struct quic_datagram *d,
	const ngtcp2_pkt_hd *header, const ngtcp2_cid *original)
{
	uint64_t ms = d->path.socket->listener.conf->timeouts.request_ms;
	struct http3 *h3 = calloc(1, sizeof(*h3));
	int error = NGTCP2_ERR_NOMEM;

	if (!h3) {
		load_leave(server->http->loop->load);
		return;
	}
	init(h3, server, &d->path);
	if (original && !http3_admit(h3)) {
		refuse(h3, d, header);
		return;
	}
	if (h3->conn.link.tls && http3_transport_open(h3, &d->path, header, original)) {
		server->n_handshakes++;
		list_add_tail(&server->handshakes, &h3->in_handshakes);
		error = http3_transport_read(h3, d);
	}
	if (error == NGTCP2_ERR_RETRY && !original)
		http3_retry(server, d, header);
	if (error == NGTCP2_ERR_RETRY || error == NGTCP2_ERR_DROP_CONN ||
		error == NGTCP2_ERR_NOMEM) {
		h3->is_silent = true;
		http_conn_finish(&h3->conn, END_TLS_FAILED);
		return;
	}
	count_opened(h3);
	http_account_read(&h3->conn, d->bytes.n);
	http_conn_set_deadline(&h3->conn, ms > 0 && ms < HANDSHAKE_MAX_MS ? ms : HANDSHAKE_MAX_MS);
	http_conn_schedule(&h3->conn);
}

/* Frees the TLS library's state, and starts the wait for the first request. */
static void end_handshake(struct http3 *h3)
{
	http3_handshake_free(h3->handshake);
	h3->handshake = NULL;
	list_del(&h3->in_handshakes);
	h3->server->n_handshakes--;
	if (h3->mux.n_exchanges == 0)
		http_conn_set_deadline(
			&h3->conn, http_conn_listener(&h3->conn)->timeouts.request_ms);
}

void http3_receive(struct http3 *h3, const struct quic_datagram *d)
{
	if (h3->fails)
		return;
	http_account_read(&h3->conn, d->bytes.n);
	mux_guard_input(&h3->mux.guard, span_of(NULL, 0), loop_now(h3->conn.loop));
	if (http3_transport_read(h3, d) == 0 && h3->session && h3->handshake)
		end_handshake(h3);
	if (http3_is_flooded(h3))
		http3_fail(h3, END_CLIENT_FLOOD, NGHTTP3_H3_EXCESSIVE_LOAD);
	http_conn_schedule(&h3->conn);
}

/* --- closing --- */

static void close_transport(struct http3 *h3)
{
	if (h3->handshake)
		h3->server->n_handshakes--;
	list_del(&h3->in_handshakes);
	http3_transport_close(h3);
	wheel_del(&h3->server->near, &h3->near);
	loop_stop_timer(h3->conn.loop, &h3->far);
	loop_stop_timer(h3->conn.loop, &h3->conn.timer);
	h3->mux.paused = false;
	h3->mux.close_reason = (enum end_reason)h3->conn.reason;
	list_for_each (it, &h3->mux.all) {
		struct mux_stream *s = container_of(it, struct mux_stream, all);

		s->closed = true;
		mux_stream_ready(s);
	}
}

static void finish(struct http_conn *c, enum end_reason reason)
{
	struct http3 *h3 = http3_of(c->mux);

	http3_fail(h3, reason,
		list_is_empty(&h3->mux.all) ? NGHTTP3_H3_NO_ERROR : NGHTTP3_H3_REQUEST_CANCELLED);
	close_transport(h3);
	mux_free_streams(&h3->mux, reason);
	http_pool_drop_client(c);
	if (h3->is_counted)
		http_account_close(c, reason);
	tls_quic_free(c->link.tls);
	if (!h3->is_validated)
		h3->server->n_unvalidated--;
	http_conn_release(c);
	free(h3);
}

static void drain(struct http_conn *c, enum end_reason reason)
{
	struct http3 *h3 = http3_of(c->mux);

	if (h3->shutdown != HTTP3_SERVING || h3->fails)
		return;
	h3->shutdown = HTTP3_WANTS_GOAWAY;
	c->reason = (uint8_t)reason;
	list_for_each (it, &h3->mux.all)
		http3_stream_end_drain(container_of(it, struct mux_stream, all));
	http_conn_schedule(c);
}

/* Sends two GOAWAYs, a few round trips apart (RFC 9114 5.2). */
static void continue_shutdown(struct http3 *h3)
{
	struct mono now = loop_now(h3->conn.loop);
	int error = 0;

	if (h3->shutdown == HTTP3_WANTS_GOAWAY && h3->session) {
		uint64_t ms =
			GOAWAY_MIN_MS + 3 * ngtcp2_conn_get_pto(h3->quic) / NGTCP2_MILLISECONDS;

		error = nghttp3_conn_submit_shutdown_notice(h3->session);
		h3->refuses_at = mono_add_ms(now, ms < GOAWAY_MAX_MS ? ms : GOAWAY_MAX_MS);
		h3->shutdown = HTTP3_NOTIFIED;
	} else if (h3->shutdown == HTTP3_NOTIFIED && mono_reached(now, h3->refuses_at)) {
		error = nghttp3_conn_shutdown(h3->session);
		h3->shutdown = HTTP3_REFUSING;
	}
	if (error != 0)
		http3_fail_nghttp3(h3, error);
}

/* --- running --- */

/* Handles QUIC timers, runs streams and sends packets. Returns true if work is left. */
static bool run_transport(struct http3 *h3)
{
	uint64_t now = http3_now(h3->conn.loop);
	int error = 0;
	bool more = true;

	if (ngtcp2_conn_get_expiry(h3->quic) <= now)
		error = ngtcp2_conn_handle_expiry(h3->quic, now);
	if (error != 0)
		http3_fail_ngtcp2(h3, error);
	else
		continue_shutdown(h3);
	for (unsigned n = 0; more && n < STEPS_PER_ITERATION; n++) {
		mux_run_ready(&h3->mux);
		more = !h3->fails && (http3_send(h3) || !list_is_empty(&h3->mux.ready));
	}
	if (h3->shutdown == HTTP3_REFUSING && list_is_empty(&h3->mux.all) && !may_be_reading(h3))
		http3_fail(h3, (enum end_reason)h3->conn.reason, NGHTTP3_H3_NO_ERROR);
	return more;
}

/* Runs the connection. After QUIC has closed, it stays until servers have read any complete
 * uploads. */
static void drive(struct http_conn *c)
{
	struct http3 *h3 = http3_of(c->mux);
	bool more = !h3->fails && run_transport(h3);

	if (h3->fails) {
		if (h3->quic)
			close_transport(h3);
		mux_run_ready(&h3->mux);
		if (list_is_empty(&h3->mux.all)) {
			finish(c, (enum end_reason)c->reason);
			return;
		}
		more = !list_is_empty(&h3->mux.ready);
	} else {
		arm_timer(h3);
	}
	if (more)
		http_conn_schedule(c);
}

/* Any path will do, because all lead to the same local address. */
static int get_socket(struct http_conn *c, struct addr *ret_local)
{
	const struct quic_path *path = &http3_of(c->mux)->paths[0];

	*ret_local = *quic_path_local(path);
	return path->socket ? path->socket->watch.fd : -1;
}

static const struct http_conn_ops conn_ops = {
	.drive = drive,
	.finish = finish,
	.timed_out = timed_out,
	.drain = drain,
	.filter = mux_filter,
	.exchange = mux_exchange,
	.socket = get_socket,
	.weigh = http3_weigh,
};

#endif
