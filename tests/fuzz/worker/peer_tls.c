#include "peer_tls.h"

#include "members.h"

#include <inttypes.h>
#include <openssl/err.h>

static SSL_CTX *with_certificate, *with_key;

static unsigned on_server_key(SSL *ssl, const char *identity, unsigned char *key, unsigned size)
{
	(void)ssl, (void)identity, (void)size;
	memcpy(key, members_key.secret, sizeof(members_key.secret));
	return sizeof(members_key.secret);
}

static unsigned on_client_key(SSL *ssl, const char *hint, char *identity, unsigned identity_size,
	unsigned char *key, unsigned size)
{
	(void)hint;
	snprintf(identity, identity_size, "%016" PRIx64, members_key.id);
	return on_server_key(ssl, identity, key, size);
}

static int on_alpn(SSL *ssl, const unsigned char **ret, unsigned char *ret_size,
	const unsigned char *offer, unsigned size, void *arg)
{
	(void)ssl, (void)size, (void)arg;
	*ret = offer + 1;
	*ret_size = offer[0];
	return SSL_TLSEXT_ERR_OK;
}

static int accept_any_cb(X509_STORE_CTX *store, void *arg)
{
	(void)store, (void)arg;
	return 1;
}

static SSL_CTX *new_context(void)
{
	int group = NID_X25519; /* the system's default can be many times slower */
	SSL_CTX *c = SSL_CTX_new(TLS_method());

	SSL_CTX_set_session_cache_mode(c, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_num_tickets(c, 0);
	SSL_CTX_set1_groups(c, &group, 1);
	SSL_CTX_set_mode(c, SSL_MODE_NO_AUTO_CHAIN);
	SSL_CTX_set_ciphersuites(c, "TLS_AES_128_GCM_SHA256");
	SSL_CTX_set_cert_verify_callback(c, accept_any_cb, NULL);
	return c;
}

void peer_tls_init(const char *path)
{
	with_certificate = new_context();
	SSL_CTX_set_alpn_select_cb(with_certificate, on_alpn, NULL);
	if (SSL_CTX_use_certificate_file(with_certificate, path, SSL_FILETYPE_PEM) != 1 ||
		SSL_CTX_use_PrivateKey_file(with_certificate, path, SSL_FILETYPE_PEM) != 1)
		oracle_fail("cannot load %s", path);
	with_key = new_context();
	SSL_CTX_set_psk_client_callback(with_key, on_client_key);
	SSL_CTX_set_psk_server_callback(with_key, on_server_key);
}

void peer_tls_begin(struct peer *p, const char *name)
{
	char copy[16];

	p->ssl = SSL_new(p->is_member ? with_key : with_certificate);
	SSL_set_bio(p->ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
	if (p->side == SIDE_SERVER)
		return SSL_set_accept_state(p->ssl);
	if (name) {
		snprintf(copy, sizeof(copy), "%s", name);
		SSL_set_tlsext_host_name(p->ssl, copy);
	}
	if (p->protocol == &peer_http2)
		SSL_set_alpn_protos(p->ssl, (const unsigned char *)"\2h2", 3);
	SSL_connect(p->ssl);
}

void peer_tls_read(struct peer *p)
{
	struct span received = peer_bytes(p->received);
	uint8_t bytes[4096];

	if (received.n == 0)
		return;
	BIO_write(SSL_get_rbio(p->ssl), received.p, (int)received.n);
	evbuffer_drain(p->received, received.n);
	for (int n; (n = SSL_read(p->ssl, bytes, sizeof(bytes))) > 0;)
		evbuffer_add(p->in, bytes, (size_t)n);
	ERR_clear_error(); /* the worker shares this thread's error queue */
}

void peer_tls_write(struct peer *p)
{
	struct span out = peer_bytes(p->out);
	uint8_t bytes[4096];

	if ((out.n > 0 || p->is_ending) && SSL_is_init_finished(p->ssl) &&
		!(SSL_get_shutdown(p->ssl) & SSL_SENT_SHUTDOWN)) {
		if (out.n > 0)
			SSL_write(p->ssl, out.p, (int)out.n);
		evbuffer_drain(p->out, out.n);
		if (p->is_ending)
			SSL_shutdown(p->ssl);
		ERR_clear_error();
	}
	for (int n; (n = BIO_read(SSL_get_wbio(p->ssl), bytes, sizeof(bytes))) > 0;)
		evbuffer_add(p->unsent, bytes, (size_t)n);
}
