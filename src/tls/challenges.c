#include "tls/challenges.h"

#include "base/hostname.h"
#include "tls/certs.h"

#include <openssl/err.h>
#include <stdlib.h>

#define PROTOCOL "acme-tls/1"

struct challenge {
	struct challenge *next;
	char *key;    /* the token, or the name */
	char *body;   /* HTTP-01 */
	SSL_CTX *ctx; /* TLS-ALPN-01 */
};

struct challenges {
	unsigned users;
	struct challenge *first;
};

/* The application data of every challenge's context. */
static char marker;

struct challenges *challenges_new(void)
{
	struct challenges *c = calloc(1, sizeof(*c));

	return challenges_use(c);
}

struct challenges *challenges_use(struct challenges *c)
{
	if (c)
		c->users++;
	return c;
}

static void free_challenge(struct challenge *x)
{
	SSL_CTX_free(x->ctx);
	free(x->body);
	free(x->key);
	free(x);
}

void challenges_drop(struct challenges *c)
{
	if (!c || --c->users > 0)
		return;
	while (c->first) {
		struct challenge *x = c->first;

		c->first = x->next;
		free_challenge(x);
	}
	free(c);
}

/* Takes ownership of `body` and `ctx`, one of which must be set. */
static bool add(struct challenges *c, const char *key, char *body, SSL_CTX *ctx)
{
	struct challenge *x = malloc(sizeof(*x));

	if (!x) {
		free(body);
		SSL_CTX_free(ctx);
		return false;
	}
	*x = (struct challenge){c->first, strdup(key), body, ctx};
	if (!x->key || (!body && !ctx)) {
		free_challenge(x);
		return false;
	}
	c->first = x;
	return true;
}

/* --- HTTP-01 --- */

bool challenges_add_http(struct challenges *c, const char *token, const char *key_authorization)
{
	return add(c, token, strdup(key_authorization), NULL);
}

const char *challenges_http_body(const struct challenges *c, struct span path)
{
	size_t n = strlen(CHALLENGES_PATH);

	if (path.n <= n || memcmp(path.p, CHALLENGES_PATH, n) != 0)
		return NULL;
	for (const struct challenge *x = c->first; x; x = x->next)
		if (x->body && span_eq(span_of(path.p + n, path.n - n), span_str(x->key)))
			return x->body;
	return NULL;
}

/* --- TLS-ALPN-01 --- */

/* Keeps the listener's callback from selecting its regular certificate. */
static int on_name(SSL *ssl, int *alert, void *arg)
{
	(void)ssl;
	(void)alert;
	(void)arg;
	return SSL_TLSEXT_ERR_OK;
}

static int on_alpn(SSL *ssl, const unsigned char **ret, unsigned char *ret_n,
	const unsigned char *offered, unsigned int n_offered, void *arg)
{
	(void)ssl;
	(void)offered;
	(void)n_offered;
	(void)arg;
	*ret = (const unsigned char *)PROTOCOL;
	*ret_n = sizeof(PROTOCOL) - 1;
	return SSL_TLSEXT_ERR_OK;
}

bool challenges_add_tls(struct challenges *c, const char *name, const struct cert *cert)
{
	SSL_CTX *ctx = SSL_CTX_new(TLS_server_method());

	if (!ctx || SSL_CTX_use_cert_and_key(ctx, cert->leaf, cert->key, NULL, 1) != 1 ||
		SSL_CTX_set_app_data(ctx, &marker) != 1) {
		SSL_CTX_free(ctx);
		ERR_clear_error();
		return false;
	}
	SSL_CTX_set_tlsext_servername_callback(ctx, on_name);
	SSL_CTX_set_alpn_select_cb(ctx, on_alpn, NULL);
	return add(c, name, NULL, ctx);
}

bool challenges_take_hello(const struct challenges *c, SSL *ssl)
{
	static const char only_acme[] = "\x00\x0b\x0a" PROTOCOL;
	char name[HOSTNAME_SIZE];
	const unsigned char *alpn;
	size_t n;

	if (SSL_client_hello_get0_ext(
		    ssl, TLSEXT_TYPE_application_layer_protocol_negotiation, &alpn, &n) != 1 ||
		!span_eq(span_of(alpn, n), span_of(only_acme, sizeof(only_acme) - 1)))
		return false;
	certs_hello_name(ssl, name);
	for (const struct challenge *x = c->first; x; x = x->next)
		if (x->ctx && strcmp(x->key, name) == 0)
			return SSL_set_SSL_CTX(ssl, x->ctx) != NULL;
	return false;
}

bool challenges_took(const SSL *ssl)
{
	return SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)) == &marker;
}
