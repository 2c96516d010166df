#include "data/io/tls.h"

#include "base/asan.h"
#include "data/io/loop.h"
#include "data/io/mtls_reason.h"
#include "data/io/tls_internal.h"
#include "data/io/tls_quic.h"
#include "net/stream.h"
#include "runtime/forwarding/table.h"
#include "tls/certs.h"
#include "tls/client.h"
#include "tls/client_error.h"

#include <errno.h>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
	TLS_SPARES_MAX = 32, /* reusable SSL objects per worker, about 6 KiB each */
	HANDSHAKE_READ = 4096,
	RECORDS_MAX = 32, /* consecutive TLS records without data */
	/* The data that fits one segment, and the initial window of ten, at IPv6's smallest MTU. */
	FIRST_SEGMENT = 1100,
	FIRST_WINDOW = 11000,
};

/* --- the BIO, through which OpenSSL uses the socket --- */

static int read_socket(struct tls *t, void *buf, int size)
{
	ssize_t got = t->drained ? -EAGAIN : stream_recv(t->fd, buf, (size_t)size);

	t->drained = got == -EAGAIN || (got > 0 && got < size && !t->is_ending);
	t->error = got < 0 ? (int)-got : 0;
	t->has_replied &= got <= 0;
	return got < 0 ? -1 : (int)got;
}

static int read_buffered(struct tls *t, char *buf, int size)
{
	size_t n = t->n_first - t->used < (size_t)size ? t->n_first - t->used : (size_t)size;

	memcpy(buf, t->first + t->used, n);
	t->used += n;
	if (t->used == t->n_first) {
		free(t->first);
		t->first = NULL;
		t->used = t->n_first = 0;
	}
	return (int)n;
}

/* Reads ahead during a handshake. OpenSSL 3.5 does not, and would take two system calls for each
 * record. */
static int read_ahead(struct tls *t, char *buf, int size)
{
	uint8_t *ahead = malloc(HANDSHAKE_READ);
	int got;

	if (!ahead)
		return read_socket(t, buf, size);
	got = read_socket(t, ahead, HANDSHAKE_READ);
	if (got <= 0) {
		free(ahead);
		return got;
	}
	t->first = ahead;
	t->n_first = (size_t)got;
	return read_buffered(t, buf, size);
}

static int read_bio(BIO *bio, char *buf, int size)
{
	struct tls *t = BIO_get_data(bio);
	bool reads_ahead = !t->is_ready && !t->is_client && size < HANDSHAKE_READ;
	int got;

	BIO_clear_retry_flags(bio);
	if (t->first)
		return read_buffered(t, buf, size);
	got = reads_ahead ? read_ahead(t, buf, size) : read_socket(t, buf, size);
	if (t->error == EAGAIN)
		BIO_set_retry_read(bio);
	return got;
}

static int on_bio_read(BIO *bio, char *buf, int size)
{
	struct tls *t = BIO_get_data(bio);
	int n = read_bio(bio, buf, size);

	if (n > 0 && t->begins == 0)
		t->begins = (uint8_t)buf[0];
	return n;
}

/* Tests whether the client sent plain HTTP. A reused SSL object would reply with an alert, which
 * must not precede our 400 response. */
static bool is_plain_http(const struct tls *t)
{
	return t->begins >= ' ' && t->begins <= '~';
}

/* Tests for a TLS 1.3 session ticket that can share a segment with the response, or with HTTP/2's SETTINGS.
 * A client that has sent no request yet may be waiting for the ticket, as wget does. */
static bool is_followed_ticket(const struct tls *t)
{
	if (t->is_ready || SSL_get_state(t->ssl) != TLS_ST_SW_SESSION_TICKET ||
		SSL_version(t->ssl) != TLS1_3_VERSION)
		return false;
	return t->first || SSL_has_pending(t->ssl) || span_eq(tls_alpn(t), span_str("h2"));
}

/* Tests whether application data may follow our Finished message at once. After a full TLS 1.2
 * handshake the client must wait for the server's Finished message. */
static bool is_last_client_flight(const struct tls *t)
{
	return SSL_get_state(t->ssl) == TLS_ST_CW_FINISHED &&
	       (SSL_version(t->ssl) == TLS1_3_VERSION || SSL_session_reused(t->ssl));
}

static int on_bio_write(BIO *bio, const char *buf, int size)
{
	struct tls *t = BIO_get_data(bio);
	bool is_first = t->has_more || is_followed_ticket(t) ||
			(t->corks_finished && is_last_client_flight(t));
	ssize_t sent;

	BIO_clear_retry_flags(bio);
	if (is_plain_http(t))
		return size;
	sent = is_first ? stream_send_first(t->fd, buf, (size_t)size)
			: stream_send(t->fd, buf, (size_t)size);
	t->error = sent < 0 ? (int)-sent : 0;
	t->has_replied = !is_first;
	if (sent == -EAGAIN)
		BIO_set_retry_write(bio);
	return sent < 0 ? -1 : (int)sent;
}

static long on_bio_ctrl(BIO *bio, int command, long number, void *p)
{
	(void)bio;
	(void)number;
	(void)p;
	return command == BIO_CTRL_FLUSH; /* nothing is buffered, so a flush succeeds */
}

static BIO_METHOD *make_method(void)
{
	BIO_METHOD *m = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "aegislb socket");

	if (m && BIO_meth_set_read(m, on_bio_read) == 1 &&
		BIO_meth_set_write(m, on_bio_write) == 1 && BIO_meth_set_ctrl(m, on_bio_ctrl) == 1)
		return m;
	BIO_meth_free(m);
	return NULL;
}

/* All workers use one method, because a connection to a server can outlive the worker that opened it. Returns
 * NULL if out of memory. */
static const BIO_METHOD *bio_method(void)
{
	static _Atomic(BIO_METHOD *) method;
	BIO_METHOD *known = atomic_load(&method), *made;

	if (known)
		return known;
	made = make_method();
	if (atomic_compare_exchange_strong(&method, &known, made))
		return made;
	BIO_meth_free(made);
	return known;
}

/* Notes key update requests, and stops a flood of records without data. OpenSSL reads such records
 * for as long as they arrive, and each key update costs 20 us, so one client could occupy the
 * worker. Marking the connection as shut down makes OpenSSL return. */
static void on_message(
	int sent, int version, int type, const void *bytes, size_t n, SSL *ssl, void *arg)
{
	static const uint8_t update_request[] = {
		SSL3_MT_KEY_UPDATE, 0, 0, 1, SSL_KEY_UPDATE_REQUESTED};
	struct tls *t = arg;

	(void)version;
	if (!sent && type == SSL3_RT_HANDSHAKE &&
		span_eq(span_of(bytes, n), span_of(update_request, sizeof(update_request))))
		t->peer_rekeys = true;
	if (!sent && type == SSL3_RT_HEADER && t->is_ready && ++t->records > RECORDS_MAX)
		SSL_set_shutdown(ssl, SSL_RECEIVED_SHUTDOWN);
}

bool tls_set_bio(struct tls *t)
{
	const BIO_METHOD *method = bio_method();
	BIO *bio = method ? BIO_new(method) : NULL;

	if (!bio)
		return false;
	BIO_set_data(bio, t);
	BIO_set_init(bio, 1);
	SSL_set_bio(t->ssl, bio, bio);
	SSL_set_msg_callback(t->ssl, on_message);
	SSL_set_msg_callback_arg(t->ssl, t);
	return true;
}

/* --- setup and teardown --- */

void tls_renew(struct tls *t)
{
	struct pins *pins = &t->loop->pins;
	const struct config_listener *l;

	if (t->is_client || t->pin == pins->newest)
		return;
	l = generation_listener(loop_newest(t->loop), t->listener);
	if (l && l->tls)
		pins_renew(pins, &t->pin);
}

/* Refreshes the certificates and ticket keys, because the snapshot may change between calls. */
static void load_certificates(struct tls *t)
{
	const struct snapshot_tls *now;
	const struct config_tls *conf;

	if (t->is_client)
		return;
	now = loop_tls(t->loop);
	tls_renew(t);
	conf = pins_generation(&t->loop->pins, t->pin)->listeners[t->listener]->tls;
	t->now.certs = now && t->listener < now->n_certs ? now->certs[t->listener] : NULL;
	if (!t->now.certs) /* a reload removed the listener or its TLS */
		t->now.certs = conf->certs;
	t->now.challenges = loop_challenges(t->loop);
	t->now.tickets = NULL;
	if (now && conf->session_tickets != TICKETS_OFF)
		t->now.tickets = conf->session_tickets == TICKETS_LOCAL ? now->local : now->cluster;
}

static void free_spare(struct tls *t)
{
	SSL_free(t->ssl);
	free(t);
}

/* Returns a cached TLS object, or allocates one. */
static struct tls *take(struct tls_cache *cache)
{
	struct tls *t = cache->spares;

	if (!t)
		return calloc(1, sizeof(*t));
	cache->spares = t->next;
	cache->n_spares--;
	return t;
}

/* Reuses the SSL object if possible (doc/internals/decisions/012). */
static bool make_ssl(struct tls *t)
{
	if (t->ssl && certs_ssl_again(t->now.certs, t->ssl, t->origin, &t->now))
		return true;
	SSL_free(t->ssl);
	t->ssl = certs_ssl(t->now.certs, &t->now);
	t->origin = t->ssl ? SSL_get_SSL_CTX(t->ssl) : NULL;
	return t->ssl && tls_set_bio(t);
}

struct tls *tls_new(struct loop *loop, const struct tls_listener *at, int fd, struct span first)
{
	struct tls *t = take(&loop->tls);

	if (!t)
		return NULL;
	*t = (struct tls){.ssl = t->ssl,
		.origin = t->origin,
		.loop = loop,
		.listener = at->listener,
		.fd = fd};
	t->pin = pins_add(&loop->pins, at->pin);
	load_certificates(t);
	if (certs_need_address(t->now.certs))
		stream_local(fd, &t->now.local);
	t->first = first.n > 0 ? malloc(first.n) : NULL;
	if ((first.n > 0 && !t->first) || !make_ssl(t)) {
		tls_free(t);
		return NULL;
	}
	if (first.n > 0)
		memcpy(t->first, first.p, first.n);
	t->n_first = first.n;
	return t;
}

void tls_set_local(struct tls *t, const struct addr *local)
{
	if (local->family != AF_UNSPEC)
		t->now.local = *local;
}

/* Tests whether an SSL object can be reused: it ended cleanly, with no partial read or write. OpenSSL
 * counts a TLS 1.3 close_notify as pending even after it has read it. */
static bool is_reusable(const struct tls *t)
{
	return t->is_ready && !t->is_broken &&
	       ((SSL_get_shutdown(t->ssl) & SSL_RECEIVED_SHUTDOWN) || !SSL_has_pending(t->ssl)) &&
	       SSL_want(t->ssl) != SSL_WRITING && t->loop->tls.n_spares < TLS_SPARES_MAX &&
	       certs_ssl_wipe(t->ssl);
}

void tls_free(struct tls *t)
{
	struct tls_cache *cache;

	if (!t)
		return;
	if (t->is_client) {
		free_spare(t);
		return;
	}
	cache = &t->loop->tls;
	pins_drop(&t->loop->pins, t->pin);
	free(t->first);
	t->first = NULL;
	if (!is_reusable(t)) {
		free_spare(t);
		return;
	}
	if (ASAN_ENABLED) {
		t = asan_move(t, sizeof(*t));
		BIO_set_data(SSL_get_rbio(t->ssl), t);
		SSL_set_msg_callback_arg(t->ssl, t);
	}
	t->next = cache->spares;
	cache->spares = t;
	cache->n_spares++;
}

void tls_cache_release(struct tls_cache *cache)
{
	while (cache->spares) {
		struct tls *t = cache->spares;

		cache->spares = t->next;
		free_spare(t);
	}
	cache->n_spares = 0;
	tls_sessions_free(cache->sessions);
	cache->sessions = NULL;
	tls_clients_release(cache->hop);
	free(cache->hop);
	cache->hop = NULL;
}

/* --- handshake --- */

/* Maps a handshake failure to a reason for the log and metrics. Each reason needs a different
 * fix. */
static enum end_reason cause_of(const struct tls *t, int error)
{
	unsigned long e = ERR_peek_error();
	enum mtls_result refusal = mtls_handshake_error(t->ssl);

	if (refusal != MTLS_OK)
		return mtls_end_reason(refusal);
	if (error == SSL_ERROR_SYSCALL || e == 0)
		return t->error > 0 ? END_TLS_RESET : END_TLS_CLOSED;
	switch (ERR_GET_REASON(e)) {
	case SSL_R_UNSUPPORTED_PROTOCOL:
	case SSL_R_UNKNOWN_PROTOCOL:
	case SSL_R_VERSION_TOO_LOW:
		return END_TLS_VERSION;
	case SSL_R_NO_SHARED_CIPHER:
	case SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM:
	case SSL_R_NO_SHARED_SIGNATURE_ALGORITHMS:
	case SSL_R_NO_SUITABLE_KEY_SHARE:
		return END_TLS_NOTHING_SHARED;
	case SSL_R_HTTP_REQUEST:
	case SSL_R_HTTPS_PROXY_REQUEST:
	case SSL_R_WRONG_VERSION_NUMBER:
		return END_HELLO_NOT_TLS;
	case SSL_R_UNEXPECTED_EOF_WHILE_READING:
		return END_TLS_CLOSED;
	case ERR_R_MALLOC_FAILURE:
		return END_NO_MEMORY;
	default:
		break;
	}
	/* OpenSSL reports a client's alert, such as a rejected certificate, as 1000 plus its
	 * number. */
	return ERR_GET_REASON(e) > SSL_AD_REASON_OFFSET ? END_TLS_CLIENT_ALERT : END_TLS_FAILED;
}

/* OpenSSL keeps the client's key share until the connection ends, although a TLS 1.3 server never
 * reads it again. An ML-KEM share takes 7 KiB. Changing a key's type frees its data. */
static void drop_key_share(SSL *ssl)
{
	EVP_PKEY *share;

	if (SSL_version(ssl) != TLS1_3_VERSION || SSL_get_peer_tmp_key(ssl, &share) != 1)
		return;
	if (EVP_PKEY_set_type(share, EVP_PKEY_X25519) != 1)
		ERR_clear_error();
	EVP_PKEY_free(share);
}

const struct hostmatch *tls_down_hosts(const struct tls *t)
{
	const struct forwarding_overlay *o =
		forwarding_overlay(loop_snapshot(t->loop), t->listener);

	return o && o->n_foreign > 0 ? o->is_down : NULL;
}

enum tls_state tls_handshake(struct tls *t, enum end_reason *ret_reason)
{
	int done, error;

	load_certificates(t);
	t->now.is_down = tls_down_hosts(t);
	ERR_clear_error();
	done = SSL_do_handshake(t->ssl);
	t->now.is_down = NULL;
	if (done == 1) {
		*ret_reason = challenges_took(t->ssl)
				      ? END_TLS_CLOSED
				      : mtls_end_reason(mtls_check_handshake(t->ssl));
		if (*ret_reason != END_NONE)
			return TLS_FAILED;
		t->is_ready = true;
		drop_key_share(t->ssl);
		return TLS_DONE;
	}
	error = SSL_get_error(t->ssl, done);
	if (error == SSL_ERROR_WANT_READ)
		return TLS_WANTS_READ;
	if (error == SSL_ERROR_WANT_WRITE)
		return TLS_WANTS_WRITE;
	*ret_reason = cause_of(t, error);
	ERR_clear_error();
	return TLS_FAILED;
}

bool tls_has_replied(const struct tls *t)
{
	return t->has_replied;
}

/* --- reading and writing --- */

/* Converts a failed SSL call to a socket result: 0 for the end of input, or a negative errno. */
static ssize_t socket_result(struct tls *t, int result)
{
	int error = SSL_get_error(t->ssl, result);

	switch (error) {
	case SSL_ERROR_ZERO_RETURN:
		return 0;
	case SSL_ERROR_WANT_READ:
	case SSL_ERROR_WANT_WRITE:
		return -EAGAIN;
	case SSL_ERROR_SYSCALL:
		ERR_clear_error();
		return t->error > 0 ? -t->error : 0;
	default:
		error = t->is_client ? tls_client_error(t->ssl) : 0;
		ERR_clear_error();
		t->is_broken = true;
		return error == TLS_ERROR_CLIENT_CERTIFICATE ? -error : -EPROTO;
	}
}

void tls_readable(struct tls *t, bool end)
{
	t->drained = false;
	t->is_ending = end;
}

ssize_t tls_read_record(struct tls *t, void *buf, size_t n, bool peek)
{
	size_t got;
	int result;

	load_certificates(t);
	t->records = 0;
	result = peek ? SSL_peek_ex(t->ssl, buf, n, &got) : SSL_read_ex(t->ssl, buf, n, &got);
	if (t->records > RECORDS_MAX) {
		t->is_broken = true;
		return -EPROTO;
	}
	return result == 1 ? (ssize_t)got : socket_result(t, result);
}

ssize_t tls_recv(struct tls *t, void *buf, size_t n)
{
	return t->is_client ? tls_recv_from_server(t, buf, n) : tls_read_record(t, buf, n, false);
}

ssize_t tls_peek(struct tls *t)
{
	uint8_t byte;

	return tls_read_record(t, &byte, 1, true);
}

bool tls_wants_room(const struct tls *t)
{
	return SSL_want_write(t->ssl);
}

bool tls_must_write_first(const struct tls *t)
{
	return t->write_pending && t->peer_rekeys && !t->is_broken;
}

bool tls_is_empty(const struct tls *t)
{
	return t->drained && !t->has_deferred && t->used == t->n_first && !SSL_has_pending(t->ssl);
}

/* Returns the negative errno of a failed write, never 0, which would make callers retry for ever.
 * After the peer's close_notify OpenSSL 3.0 reports every failure as SSL_ERROR_ZERO_RETURN. */
static ssize_t send_error(struct tls *t, int result)
{
	ssize_t error = socket_result(t, result);

	if (error == -EAGAIN)
		return error;
	t->is_broken = true;
	return error < 0 ? error : -EPIPE;
}

/* Returns how many of `n` bytes go into the next record. A client can use no part of a record before it
 * has all of it, and a full one exceeds TCP's initial window, which would cost a round trip. */
static size_t record_size(const struct tls *t, size_t n)
{
	/* OpenSSL must get at least as many bytes again for a record that it holds. */
	if (t->first_sent >= FIRST_WINDOW || t->is_client || t->write_pending)
		return MIN(n, SSL3_RT_MAX_PLAIN_LENGTH);
	if (t->first_sent + n <= FIRST_WINDOW)
		return n;
	return (size_t)(t->first_sent < FIRST_SEGMENT ? FIRST_SEGMENT : FIRST_WINDOW) -
	       t->first_sent;
}

ssize_t tls_send(struct tls *t, struct span bytes)
{
	size_t size = record_size(t, bytes.n), sent;
	int result;

	load_certificates(t);
	/* Each call writes one record (SSL_MODE_ENABLE_PARTIAL_WRITE); the caller sends the
	 * rest. */
	t->has_more = bytes.n > size;
	result = SSL_write_ex(t->ssl, bytes.p, size, &sent);
	t->has_more = false;
	t->write_pending = result != 1;
	if (result != 1)
		return send_error(t, result);
	t->first_sent = (uint16_t)MIN(t->first_sent + sent, FIRST_WINDOW);
	return (ssize_t)sent;
}

void tls_end(struct tls *t)
{
	if (SSL_is_init_finished(t->ssl))
		SSL_shutdown(t->ssl);
	ERR_clear_error();
}

/* --- after the handshake --- */

const struct certs *tls_current_certs(struct tls *t)
{
	load_certificates(t);
	return t->now.certs;
}

const struct tickets *tls_quic_tickets(struct tls *t)
{
	load_certificates(t);
	return t->now.tickets;
}

enum mtls_result tls_check_host(
	struct tls *t, struct span host, const struct mtls_identity **ret_identity)
{
	if (t->is_quic)
		return tls_quic_check_host(t, host, ret_identity);
	load_certificates(t);
	return mtls_check_host(t->ssl, host, ret_identity);
}

struct span tls_name(const struct tls *t)
{
	const char *name;

	if (t->is_quic)
		return tls_quic_name(t);
	name = SSL_get_servername(t->ssl, TLSEXT_NAMETYPE_host_name);
	return name ? span_str(name) : span_of(NULL, 0);
}

struct span tls_alpn(const struct tls *t)
{
	const unsigned char *name;
	unsigned n;

	if (t->is_quic)
		return span_str("h3");
	SSL_get0_alpn_selected(t->ssl, &name, &n);
	return span_of(name, n);
}

bool tls_covers_name(const struct tls *t, struct span name)
{
	struct span asked = tls_name(t);
	char normal[HOSTNAME_SIZE];
	int n = asked.n > 0 ? hostname_normalize(asked, normal) : 0;

	return (n > 0 && span_eq(span_of(normal, (size_t)n), name)) ||
	       (t->is_quic ? tls_quic_covers_name(t, name) : certs_connection_covers(t->ssl, name));
}
