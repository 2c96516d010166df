#include "data/io/tls_connect.h"

#include "data/io/loop.h"
#include "data/io/proxy_header.h"
#include "data/io/tls_internal.h"
#include "net/stream.h"
#include "tls/client.h"

#include <errno.h>
#include <openssl/err.h>
#include <sodium.h>
#include <stdlib.h>

/* A worker keeps one session for each server, in a set-associative cache. */
enum { SESSIONS = 1024, SESSION_WAYS = 4 };

enum { RECORDS_PER_READ = 16 };

struct outgoing {
	struct tls tls; /* first, because tls_free() frees it */
	struct tls_resumption resumption;
	struct counters_backend *counters;
	int deferred; /* the result of the next read, if tls.has_deferred */
	bool needs_h2;
	bool has_read; /* application data has arrived */
	size_t preamble_size, preamble_sent;
	uint8_t preamble[];
};

static const char *const alpn_names[] = {[TLS_ALPN_HTTP1] = "http/1.1", [TLS_ALPN_H2] = "h2"};

static uint64_t session_key(const struct tls_target *target)
{
	uint64_t seed[2] = {tls_client_identity(target->settings, target->host), target->alpn}, key;

	crypto_shorthash((uint8_t *)&key, (const uint8_t *)target->addr, sizeof(*target->addr),
		(const uint8_t *)seed);
	return key;
}

static struct tls_session *session_slot(struct loop *loop, uint64_t key)
{
	struct tls_session *set =
		loop->tls.sessions + key % (SESSIONS / SESSION_WAYS) * SESSION_WAYS;

	for (unsigned i = 0; i < SESSION_WAYS; i++)
		if (set[i].key == key || set[i].key == 0)
			return &set[i];
	return &set[loop->sequence % SESSION_WAYS];
}

static bool ensure_sessions(struct loop *loop)
{
	if (!loop->tls.sessions)
		loop->tls.sessions = calloc(SESSIONS, sizeof(*loop->tls.sessions));
	return loop->tls.sessions != NULL;
}

void tls_sessions_free(struct tls_session *sessions)
{
	for (size_t i = 0; sessions && i < SESSIONS; i++)
		SSL_SESSION_free(sessions[i].session);
	free(sessions);
}

struct tls *tls_connect_new(struct loop *loop, const struct tls_target *target, int fd)
{
	uint64_t key = session_key(target);
	uint8_t copy[PROXYPROTO_SIGNED_MAX];
	struct span preamble =
		proxy_header_sign(loop_snapshot(loop), fd, target->addr, target->preamble, copy);
	struct outgoing *o;

	o = ensure_sessions(loop) ? malloc(sizeof(*o) + preamble.n) : NULL;
	if (!o)
		return NULL;
	*o = (struct outgoing){
		.tls = {.loop = loop, .fd = fd, .is_client = true, .drained = true},
		.resumption = {session_slot(loop, key), key},
		.counters = target->counters,
		.needs_h2 = target->alpn == TLS_ALPN_H2,
		.preamble_size = preamble.n,
	};
	if (preamble.n > 0)
		memcpy(o->preamble, preamble.p, preamble.n);
	o->tls.ssl = tls_client_ssl(
		target->settings, target->host, target->addr, alpn_names[target->alpn]);
	if (!o->tls.ssl || !tls_set_bio(&o->tls)) {
		tls_free(&o->tls);
		return NULL;
	}
	tls_client_resume(o->tls.ssl, &o->resumption);
	return &o->tls;
}

bool tls_connect_move(struct tls *t, struct loop *loop)
{
	struct outgoing *o = (struct outgoing *)t;

	t->loop = loop;
	o->counters = NULL; /* they count only handshakes */
	if (!ensure_sessions(loop))
		return false;
	o->resumption.slot = session_slot(loop, o->resumption.key);
	return true;
}

/* Sends the clear-text preamble corked, so that it shares a segment with the ClientHello. */
static int send_preamble(struct outgoing *o)
{
	while (o->preamble_sent < o->preamble_size) {
		ssize_t n = stream_send_first(o->tls.fd, o->preamble + o->preamble_sent,
			o->preamble_size - o->preamble_sent);

		if (n < 0)
			return (int)n;
		o->preamble_sent += (size_t)n;
	}
	return 0;
}

/* Handles a failed handshake, and drops the cached session, which may be the cause. Returns the
 * negative error. */
static int fail(struct outgoing *o, int error)
{
	struct tls_session *slot = o->resumption.slot;

	ERR_clear_error();
	if (!tls_is_error(error))
		return -error;
	if (slot->key == o->resumption.key) {
		SSL_SESSION_free(slot->session);
		slot->session = NULL;
	}
	if (o->counters)
		counter_add(&o->counters->tls_failures, 1);
	return -error;
}

static int finish(struct outgoing *o)
{
	if (o->needs_h2 && !span_eq(tls_alpn(&o->tls), span_str("h2")))
		return fail(o, TLS_ERROR_ALPN);
	o->tls.is_ready = true;
	if (o->counters) {
		counter_add(&o->counters->tls_handshakes, 1);
		counter_add(&o->counters->tls_resumed, SSL_session_reused(o->tls.ssl) == 1);
	}
	return 0;
}

int tls_connect(struct tls *t, bool sends_next)
{
	struct outgoing *o = (struct outgoing *)t;
	int result = send_preamble(o);

	if (result < 0 || t->is_ready)
		return result;
	ERR_clear_error();
	t->corks_finished = sends_next;
	result = SSL_do_handshake(t->ssl);
	t->corks_finished = false;
	if (result == 1)
		return finish(o);
	switch (SSL_get_error(t->ssl, result)) {
	case SSL_ERROR_WANT_READ:
	case SSL_ERROR_WANT_WRITE:
		return -EAGAIN;
	case SSL_ERROR_SYSCALL:
		if (t->error == 0 || t->error == EAGAIN || t->error == ECONNRESET ||
			t->error == EPIPE)
			return fail(o, TLS_ERROR_CLOSED);
		return fail(o, t->error);
	default:
		return fail(o, tls_client_error(t->ssl));
	}
}

bool tls_connect_wants_write(const struct tls *t)
{
	const struct outgoing *o = (const struct outgoing *)t;

	return o->preamble_sent < o->preamble_size || SSL_want_write(t->ssl);
}

bool tls_connect_awaits_server(const struct tls *t)
{
	return !t->is_ready && SSL_want_read(t->ssl);
}

static ssize_t read_record(struct outgoing *o, uint8_t *buf, size_t n)
{
	ssize_t got = tls_read_record(&o->tls, buf, n, false);

	if (got == -TLS_ERROR_CLIENT_CERTIFICATE)
		return o->has_read ? -EPROTO : fail(o, TLS_ERROR_CLIENT_CERTIFICATE);
	/* With Nagle's algorithm, a server holds its response until its tickets are acknowledged. */
	if (got == -EAGAIN && !o->has_read && o->tls.records > 0)
		stream_quickack(o->tls.fd);
	o->has_read |= got > 0;
	return got;
}

/* Fills the buffer from several records, so that the caller forwards them with one send. */
ssize_t tls_recv_from_server(struct tls *t, uint8_t *buf, size_t n)
{
	struct outgoing *o = (struct outgoing *)t;
	size_t total = 0;
	ssize_t got;

	if (t->has_deferred)
		return o->deferred;
	for (unsigned i = 1; (got = read_record(o, buf + total, n - total)) > 0; i++) {
		total += (size_t)got;
		if (total == n || i == RECORDS_PER_READ || tls_is_empty(t) ||
			tls_must_write_first(t))
			return (ssize_t)total;
	}
	t->has_deferred = got != -EAGAIN;
	o->deferred = (int)got;
	return total > 0 ? (ssize_t)total : got;
}

bool tls_is_idle(struct tls *t)
{
	if (t->has_deferred)
		return false;
	tls_readable(t, false);
	return tls_peek(t) == -EAGAIN && tls_is_empty(t) && !tls_wants_room(t);
}
