/* A connection's ngtcp2 state: setup, callbacks, paths and errors. */
#include "config-build.h"

#ifdef HAVE_HTTP3
#include "data/http/account.h"
#include "data/http3/internal.h"
#include "data/io/mtls_reason.h"

#include <nghttp3/nghttp3.h>
#include <ngtcp2/ngtcp2_crypto.h>
#include <sodium.h>
#include <stdlib.h>

enum {
	IDLE_MIN_MS = 30000,	     /* lower bound of QUIC's own idle timeout */
	CRYPTO_BYTES_MAX = 64 << 10, /* per encryption level; GnuTLS buffers incomplete messages */
	REORDER_CHUNK = 8 << 10,     /* ngtcp2 stores reordered data in pieces of this size */
	CLIENT_IDS_MAX = 4,
};

/* Version 3 of ngtcp2's settings came with 1.15, and the installed library may be newer than the headers. */
struct settings {
	ngtcp2_settings base;
#ifndef NGTCP2_SETTINGS_V3
	uint64_t glitch_ratelim_burst, glitch_ratelim_rate;
#endif
};

/* The datagram being read. Only the decryption callback sees all its frames, and it has no user data. */
static _Thread_local struct {
	struct http3 *h3;
	size_t n_frames;
} reading;

/* --- errors --- */

static void record(struct http3 *h3, enum end_reason reason, uint64_t code, bool is_app_error)
{
	if (h3->fails)
		return;
	h3->fails = true;
	h3->mux.paused = true; /* until the transport is closed */
	h3->conn.reason = (uint8_t)reason;
	h3->error_code = code;
	h3->is_app_error = is_app_error;
}

void http3_fail(struct http3 *h3, enum end_reason reason, uint64_t code)
{
	record(h3, reason, code, true);
}

void http3_fail_transport(struct http3 *h3, enum end_reason reason, uint64_t code)
{
	record(h3, reason, code, false);
}

static void fail_silently(struct http3 *h3, enum end_reason reason)
{
	h3->is_silent |= !h3->fails;
	record(h3, reason, NGTCP2_NO_ERROR, false);
}

void http3_fail_nghttp3(struct http3 *h3, int error)
{
	http3_fail(h3, error == NGHTTP3_ERR_NOMEM ? END_NO_MEMORY : END_REQUEST_MALFORMED,
		nghttp3_err_infer_quic_app_error_code(error));
}

static enum end_reason reason_of_close(struct http3 *h3)
{
	const ngtcp2_ccerr *e = ngtcp2_conn_get_ccerr(h3->quic);
	bool is_app_error = e->type == NGTCP2_CCERR_TYPE_APPLICATION;

	if (!is_app_error && (e->error_code & ~0xffull) == NGTCP2_CRYPTO_ERROR)
		return END_TLS_CLIENT_ALERT;
	if (!h3->session)
		return END_TLS_CLOSED;
	return e->error_code == 0 || (is_app_error && e->error_code == NGHTTP3_H3_NO_ERROR)
		       ? END_CLIENT_CLOSED
		       : END_CLIENT_RESET;
}

static void fail_tls(struct http3 *h3, uint8_t alert)
{
	bool nothing_shared =
		alert == SSL_AD_HANDSHAKE_FAILURE || alert == SSL_AD_NO_APPLICATION_PROTOCOL;

	http3_fail_transport(h3, nothing_shared ? END_TLS_NOTHING_SHARED : END_TLS_FAILED,
		NGTCP2_CRYPTO_ERROR | (alert ? alert : SSL_AD_INTERNAL_ERROR));
}

void http3_fail_ngtcp2(struct http3 *h3, int error)
{
	switch (error) {
	case NGTCP2_ERR_DRAINING:
		fail_silently(h3, reason_of_close(h3));
		break;
	case NGTCP2_ERR_IDLE_CLOSE:
		fail_silently(h3, h3->session ? END_IDLE_TIMEOUT : END_TLS_TIMEOUT);
		break;
	case NGTCP2_ERR_DROP_CONN:
	case NGTCP2_ERR_RETRY:
		fail_silently(h3, END_TLS_FAILED);
		break;
	case NGTCP2_ERR_CRYPTO:
		fail_tls(h3, ngtcp2_conn_get_tls_alert(h3->quic));
		break;
	case NGTCP2_ERR_NOMEM:
		http3_fail_transport(h3, END_NO_MEMORY, NGTCP2_INTERNAL_ERROR);
		break;
	default:
		http3_fail_transport(h3, h3->session ? END_REQUEST_MALFORMED : END_TLS_FAILED,
			ngtcp2_err_infer_quic_transport_error_code(error));
		break;
	}
}

/* Converts an nghttp3 error code to the return value of an ngtcp2 callback. */
static int check(struct http3 *h3, int error)
{
	if (error == 0)
		return 0;
	http3_fail_nghttp3(h3, error);
	return NGTCP2_ERR_CALLBACK_FAILURE;
}

/* --- paths --- */

static void make_path(const struct http3 *h3, const struct addr *client, ngtcp2_path_storage *ret)
{
	struct sockaddr_storage local, remote;
	socklen_t n_local = addr_to_sockaddr(&h3->conn.local, &local);
	socklen_t n_remote = addr_to_sockaddr(client, &remote);

	ngtcp2_path_storage_init(ret, (struct sockaddr *)&local, n_local,
		(struct sockaddr *)&remote, n_remote, NULL);
}

static struct quic_path *find_client(struct http3 *h3, const struct addr *client)
{
	for (size_t i = 0; i < HTTP3_PATHS; i++)
		if (h3->paths[i].socket && addr_eq(&h3->paths[i].client, client))
			return &h3->paths[i];
	return NULL;
}

struct quic_path *http3_find_path(struct http3 *h3, const ngtcp2_path *path)
{
	struct addr client = addr_from_sockaddr(path->remote.addr);

	return find_client(h3, &client);
}

/* Stores the path of a datagram. A new client address evicts neither the path in use nor the last
 * validated one. */
static void remember_path(struct http3 *h3, const struct quic_path *path)
{
	struct quic_path *slot = find_client(h3, &path->client);

	if (!slot) {
		const struct quic_path *used = http3_find_path(h3, ngtcp2_conn_get_path(h3->quic));
		const struct quic_path *validated = find_client(h3, &h3->conn.client);

		for (struct quic_path *p = h3->paths; p < h3->paths + HTTP3_PATHS; p++)
			if (p != used && p != validated && (!slot || p->heard.us < slot->heard.us))
				slot = p;
	}
	if (slot)
		*slot = *path;
}

/* --- callbacks --- */

/* Callbacks have the library's signatures. */
#pragma GCC diagnostic ignored "-Wunused-parameter"
/* NOLINTBEGIN(misc-unused-parameters) */

static int on_decrypt(uint8_t *to, const ngtcp2_crypto_aead *aead,
	const ngtcp2_crypto_aead_ctx *key, const uint8_t *from, size_t n, const uint8_t *nonce,
	size_t n_nonce, const uint8_t *header, size_t n_header)
{
	int error =
		ngtcp2_crypto_decrypt_cb(to, aead, key, from, n, nonce, n_nonce, header, n_header);

	if (error == 0 && reading.h3)
		reading.n_frames += http3_count_new_frames(
			reading.h3, span_of(to, n - aead->max_overhead), span_of(nonce, n_nonce));
	return error;
}

/* A client has no TLS messages to send after the handshake (RFC 9001 4.4 and 6). */
static int on_crypto_data(ngtcp2_conn *quic, ngtcp2_encryption_level level, uint64_t offset,
	const uint8_t *data, size_t n, void *user)
{
	struct http3 *h3 = user;

	if (offset + n > CRYPTO_BYTES_MAX) {
		http3_fail_transport(h3, END_TLS_FAILED, NGTCP2_CRYPTO_BUFFER_EXCEEDED);
		return NGTCP2_ERR_CALLBACK_FAILURE;
	}
	if (h3->handshake && !ngtcp2_conn_get_handshake_completed(quic))
		return ngtcp2_crypto_recv_crypto_data_cb(quic, level, offset, data, n, user);
	ngtcp2_conn_set_tls_alert(quic, SSL_AD_UNEXPECTED_MESSAGE);
	return NGTCP2_ERR_CRYPTO;
}

static uint8_t alert_of(enum mtls_result result)
{
	switch (result) {
	case MTLS_MISSING:
		return SSL_AD_CERTIFICATE_REQUIRED;
	case MTLS_EXPIRED:
		return SSL_AD_CERTIFICATE_EXPIRED;
	case MTLS_REVOKED:
		return SSL_AD_CERTIFICATE_REVOKED;
	default:
		return SSL_AD_BAD_CERTIFICATE;
	}
}

static int on_handshake(ngtcp2_conn *quic, void *user)
{
	struct http3 *h3 = user;
	enum mtls_result result;

	if (!h3->is_validated && !http3_admit(h3))
		return NGTCP2_ERR_CALLBACK_FAILURE;
	result = http3_handshake_verify(h3->handshake);
	if (result != MTLS_OK) {
		http3_fail_transport(
			h3, mtls_end_reason(result), NGTCP2_CRYPTO_ERROR | alert_of(result));
		return NGTCP2_ERR_CALLBACK_FAILURE;
	}
	http3_handshake_finish(h3->handshake);
	return http3_session_open(h3) ? 0 : NGTCP2_ERR_CALLBACK_FAILURE;
}

static int on_stream_data(ngtcp2_conn *quic, uint32_t flags, int64_t id, uint64_t offset,
	const uint8_t *data, size_t n, void *user, void *stream)
{
	struct http3 *h3 = user;
	bool fin = (flags & NGTCP2_STREAM_DATA_FLAG_FIN) != 0;
	uint8_t copy[REORDER_CHUNK];

	if (!h3->session)
		return NGTCP2_ERR_CALLBACK_FAILURE;
	/* Reading can stop the stream, and ngtcp2 1.11 then frees reordered data at once. */
	if (n > 0 && n <= sizeof(copy))
		data = memcpy(copy, data, n);
	http3_credit_bytes(h3, n);
	if (ngtcp2_is_bidi_stream(id))
		return check(h3, http3_read_request(h3, id, stream, span_of(data, n), fin));
	return check(h3, http3_read_control(h3, id, offset, span_of(data, n), fin));
}

static int on_acked(
	ngtcp2_conn *quic, int64_t id, uint64_t offset, uint64_t n, void *user, void *stream)
{
	struct http3 *h3 = user;

	http3_credit_bytes(h3, n);
	return check(h3, nghttp3_conn_add_ack_offset(h3->session, id, n));
}

static int on_stream_close(
	ngtcp2_conn *quic, uint32_t flags, int64_t id, uint64_t code, void *user, void *stream)
{
	struct mux_stream *s = stream;
	struct http3 *h3 = user;
	int error;

	if (!(flags & NGTCP2_STREAM_CLOSE_FLAG_APP_ERROR_CODE_SET))
		code = NGHTTP3_H3_NO_ERROR;
	if (h3->unsent_fin == id)
		h3->unsent_fin = -1;
	error = h3->session ? nghttp3_conn_close_stream(h3->session, id, code) : 0;
	if (s) {
		s->closed = true;
		mux_stream_ready(s);
	} else if (ngtcp2_is_bidi_stream(id)) {
		ngtcp2_conn_extend_max_streams_bidi(quic, 1);
	}
	if (ngtcp2_is_bidi_stream(id) && (!s || !s->answered))
		mux_guard_cancel(&h3->mux.guard,
			s && s->x ? mono_diff_us(s->x->started, loop_now(h3->conn.loop)) : 0);
	return check(h3, error == NGHTTP3_ERR_STREAM_NOT_FOUND ? 0 : error);
}

static int on_stop_reading(ngtcp2_conn *quic, int64_t id, uint64_t code, void *user, void *stream)
{
	struct http3 *h3 = user;

	return h3->session ? check(h3, nghttp3_conn_shutdown_stream_read(h3->session, id)) : 0;
}

/* Handles a client's stream reset. A response that is already complete is still delivered. */
static int on_stream_reset(
	ngtcp2_conn *quic, int64_t id, uint64_t size, uint64_t code, void *user, void *stream)
{
	struct mux_stream *s = stream;

	if (s && !s->ended && (s->x || !s->whole))
		mux_stream_abort(s, END_CLIENT_RESET, NGHTTP3_H3_REQUEST_CANCELLED);
	else if (!s && ngtcp2_is_bidi_stream(id))
		http3_reset_stream(user, id, NGHTTP3_H3_REQUEST_INCOMPLETE);
	return on_stop_reading(quic, id, code, user, stream);
}

static int on_stream_window(ngtcp2_conn *quic, int64_t id, uint64_t max, void *user, void *stream)
{
	struct http3 *h3 = user;

	return h3->session ? check(h3, nghttp3_conn_unblock_stream(h3->session, id)) : 0;
}

static int on_stream_limit(ngtcp2_conn *quic, uint64_t max, void *user)
{
	struct http3 *h3 = user;

	if (h3->session)
		nghttp3_conn_set_max_client_streams_bidi(h3->session, max);
	return 0;
}

static void on_random(uint8_t *to, size_t n, const ngtcp2_rand_ctx *context)
{
	randombytes_buf(to, n);
}

static bool issue_id(struct http3 *h3, ngtcp2_cid *ret, uint8_t *ret_token)
{
	const struct quic_path *path = find_client(h3, &h3->conn.client);

	ret->datalen = QUIC_CID_BYTES;
	return quic_issue_cid(path ? path : h3->paths, ret->data) &&
	       ngtcp2_crypto_generate_stateless_reset_token(
		       ret_token, h3->server->secret, sizeof(h3->server->secret), ret) == 0 &&
	       http3_ids_add(&h3->server->ids, span_of(ret->data, ret->datalen), &h3->ids);
}

static int on_new_id(ngtcp2_conn *quic, ngtcp2_cid *id, uint8_t *token, size_t n, void *user)
{
	return issue_id(user, id, token) ? 0 : NGTCP2_ERR_CALLBACK_FAILURE;
}

static int on_retired_id(ngtcp2_conn *quic, const ngtcp2_cid *id, void *user)
{
	struct http3 *h3 = user;

	http3_ids_remove(&h3->server->ids, span_of(id->data, id->datalen), &h3->ids);
	return 0;
}

/* Switches to the client's new address after a migration. Bans and allow lists apply to it too. */
static int on_path(ngtcp2_conn *quic, uint32_t flags, const ngtcp2_path *path,
	const ngtcp2_path *old, ngtcp2_path_validation_result result, void *user)
{
	struct addr client = addr_from_sockaddr(path->remote.addr);
	struct http3 *h3 = user;
	struct http_conn *c = &h3->conn;

	if (result != NGTCP2_PATH_VALIDATION_RESULT_SUCCESS ||
		!ngtcp2_path_eq(path, ngtcp2_conn_get_path(quic)))
		return 0;
	c->client = client;
	c->client_text[0] = '\0';
	c->forwarded.n_lines = 0;
	if (snapshot_is_banned(loop_snapshot(c->loop), &client))
		http3_fail_transport(h3, END_BANNED, NGTCP2_CONNECTION_REFUSED);
	else if (!listener_allows(c->loop, c->listener, &client))
		http3_fail_transport(h3, END_SOURCE_REFUSED, NGTCP2_CONNECTION_REFUSED);
	return 0;
}

/* NOLINTEND(misc-unused-parameters) */

static const ngtcp2_callbacks callbacks = {
	.recv_client_initial = ngtcp2_crypto_recv_client_initial_cb,
	.encrypt = ngtcp2_crypto_encrypt_cb,
	.decrypt = on_decrypt,
	.hp_mask = ngtcp2_crypto_hp_mask_cb,
	.update_key = ngtcp2_crypto_update_key_cb,
	.delete_crypto_aead_ctx = ngtcp2_crypto_delete_crypto_aead_ctx_cb,
	.delete_crypto_cipher_ctx = ngtcp2_crypto_delete_crypto_cipher_ctx_cb,
	.get_path_challenge_data = ngtcp2_crypto_get_path_challenge_data_cb,
	.version_negotiation = ngtcp2_crypto_version_negotiation_cb,
	.recv_crypto_data = on_crypto_data,
	.handshake_completed = on_handshake,
	.recv_stream_data = on_stream_data,
	.acked_stream_data_offset = on_acked,
	.stream_close = on_stream_close,
	.stream_reset = on_stream_reset,
	.stream_stop_sending = on_stop_reading,
	.extend_max_stream_data = on_stream_window,
	.extend_max_remote_streams_bidi = on_stream_limit,
	.rand = on_random,
	.get_new_connection_id = on_new_id,
	.remove_connection_id = on_retired_id,
	.path_validation = on_path,
};

/* --- streams --- */

void http3_credit_stream(struct http3 *h3, int64_t id, size_t n)
{
	if (h3->quic && n > 0 && ngtcp2_conn_extend_max_stream_offset(h3->quic, id, n) != 0)
		http3_fail_ngtcp2(h3, NGTCP2_ERR_NOMEM);
}

void http3_credit_connection(struct http3 *h3, size_t n)
{
	if (h3->quic)
		ngtcp2_conn_extend_max_offset(h3->quic, n);
}

void http3_consume(struct http3 *h3, int64_t id, size_t n)
{
	http3_credit_stream(h3, id, n);
	http3_credit_connection(h3, n);
}

void http3_reset_stream(struct http3 *h3, int64_t id, uint64_t code)
{
	if (ngtcp2_conn_shutdown_stream(h3->quic, 0, id, code) != 0)
		http3_fail_ngtcp2(h3, NGTCP2_ERR_NOMEM);
}

/* --- setup, input and teardown --- */

static void set_parameters(
	ngtcp2_transport_params *p, const struct http3 *h3, const struct quic_path *path)
{
	uint64_t idle_ms = http_conn_listener(&h3->conn)->timeouts.idle_ms;

	ngtcp2_transport_params_default(p);
	p->initial_max_streams_bidi = MUX_STREAMS_MAX;
	p->initial_max_streams_uni = HTTP3_UNI_STREAMS_MAX;
	p->initial_max_stream_data_bidi_remote = HTTP3_STREAM_WINDOW;
	p->initial_max_stream_data_uni = HTTP3_STREAM_WINDOW;
	p->initial_max_data = HTTP3_WINDOW;
	p->max_idle_timeout = (idle_ms > IDLE_MIN_MS ? idle_ms : IDLE_MIN_MS) * NGTCP2_MILLISECONDS;
	p->max_udp_payload_size = quic_payload_max(path);
	p->active_connection_id_limit = CLIENT_IDS_MAX;
	p->stateless_reset_token_present = 1;
	p->original_dcid_present = 1;
}

/* ngtcp2 counts each repeated frame as a "glitch", and closes the connection after 1,000 or more. A client
 * repeats that many when its packets are reordered, so flood.c limits such frames instead. Returns the
 * version of the settings. */
static int lift_glitch_limit(struct settings *s)
{
#ifdef NGTCP2_SETTINGS_V3
	s->base.glitch_ratelim_burst = INT64_MAX;
	return NGTCP2_SETTINGS_VERSION;
#else
	s->glitch_ratelim_burst = INT64_MAX;
	s->glitch_ratelim_rate = 1;
	return ngtcp2_version(0x010f00) ? 3 : NGTCP2_SETTINGS_VERSION;
#endif
}

bool http3_transport_open(struct http3 *h3, const struct quic_path *path,
	const ngtcp2_pkt_hd *header, const ngtcp2_cid *original)
{
	/* Path MTU probe sizes: full Ethernet, PPPoE, and two sizes that fit common tunnels. */
	const uint16_t probes[] = {(uint16_t)quic_payload_max(path),
		(uint16_t)(quic_payload_max(path) - 8), 1342, 1232};
	const ngtcp2_mem *memory = http3_memory_open(h3);
	ngtcp2_transport_params params;
	ngtcp2_path_storage addresses;
	struct settings settings;
	ngtcp2_cid id;

	ngtcp2_settings_default(&settings.base);
	settings.base.initial_ts = http3_now(h3->conn.loop);
	settings.base.max_tx_udp_payload_size = quic_payload_max(path);
	settings.base.cc_algo = NGTCP2_CC_ALGO_BBR;
	settings.base.max_window = HTTP3_WINDOW_MAX;
	settings.base.max_stream_window = HTTP3_STREAM_WINDOW_MAX;
	settings.base.pmtud_probes = probes;
	settings.base.pmtud_probeslen = sizeof(probes) / sizeof(probes[0]);
	set_parameters(&params, h3, path);
	params.original_dcid = original ? *original : header->dcid;
	if (original) {
		settings.base.token = header->token;
		settings.base.tokenlen = header->tokenlen;
		settings.base.token_type = NGTCP2_TOKEN_TYPE_RETRY;
		params.retry_scid = header->dcid;
		params.retry_scid_present = 1;
	}
	h3->paths[0] = *path;
	make_path(h3, &path->client, &addresses);
	if (!memory || !issue_id(h3, &id, params.stateless_reset_token) ||
		!http3_ids_add(&h3->server->ids, span_of(header->dcid.data, header->dcid.datalen),
			&h3->ids) ||
		ngtcp2_conn_server_new_versioned(&h3->quic, &header->scid, &id, &addresses.path,
			header->version, NGTCP2_CALLBACKS_VERSION, &callbacks,
			lift_glitch_limit(&settings), &settings.base,
			NGTCP2_TRANSPORT_PARAMS_VERSION, &params, memory, h3) != 0) {
		h3->quic = NULL;
		return false;
	}
	h3->handshake = http3_handshake_new(h3->server->crypto, h3->quic, h3->conn.link.tls);
	return h3->handshake != NULL;
}

int http3_transport_read(struct http3 *h3, const struct quic_datagram *d)
{
	ngtcp2_path_storage path;
	int error;

	remember_path(h3, &d->path);
	make_path(h3, &d->path.client, &path);
	reading.h3 = h3;
	reading.n_frames = 0;
	error = ngtcp2_conn_read_pkt(
		h3->quic, &path.path, NULL, d->bytes.p, d->bytes.n, http3_now(h3->conn.loop));
	reading.h3 = NULL;
	http3_charge_datagram(h3, reading.n_frames);
	if (error != 0)
		http3_fail_ngtcp2(h3, error);
	return error;
}

static void send_close(struct http3 *h3)
{
	uint8_t packet[NGTCP2_MAX_UDP_PAYLOAD_SIZE];
	ngtcp2_path_storage addresses;
	struct quic_path *path;
	ngtcp2_ccerr error;
	ngtcp2_ssize n;

	ngtcp2_ccerr_default(&error);
	error.type = h3->is_app_error ? NGTCP2_CCERR_TYPE_APPLICATION : NGTCP2_CCERR_TYPE_TRANSPORT;
	error.error_code = h3->error_code;
	ngtcp2_path_storage_zero(&addresses);
	n = ngtcp2_conn_write_connection_close(h3->quic, &addresses.path, NULL, packet,
		sizeof(packet), &error, http3_now(h3->conn.loop));
	path = n > 0 ? http3_find_path(h3, &addresses.path) : NULL;
	if (!path)
		return;
	quic_send(path, span_of(packet, (size_t)n), (size_t)n);
	http_account_sent(&h3->conn, (size_t)n);
}

/* There is no closing period. A client that misses the close gets a stateless reset. */
void http3_transport_close(struct http3 *h3)
{
	if (h3->quic && !h3->is_silent)
		send_close(h3);
	http3_handshake_free(h3->handshake);
	nghttp3_conn_del(h3->session);
	nghttp3_qpack_decoder_del(h3->decoder);
	ngtcp2_conn_del(h3->quic);
	free(h3->memory);
	h3->memory = NULL;
	h3->handshake = NULL;
	h3->session = NULL;
	h3->decoder = NULL;
	h3->quic = NULL;
	http3_ids_remove_all(&h3->server->ids, &h3->ids);
}
#endif
