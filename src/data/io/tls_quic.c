#include "data/io/tls_quic.h"

#include "base/hostname.h"
#include "data/io/loop.h"
#include "data/io/tls_internal.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>

struct tls_quic {
	struct tls tls;
	struct mtls_peer *peer;	  /* NULL: the listener had no policies at the handshake */
	X509 *leaf;		  /* the server certificate */
	char name[HOSTNAME_SIZE]; /* normalized */
	bool has_bad_name;
};

static struct tls_quic *quic_of(struct tls *t)
{
	return container_of(t, struct tls_quic, tls);
}

static const struct tls_quic *const_quic_of(const struct tls *t)
{
	return (const struct tls_quic *)(const void *)t;
}

struct tls *tls_quic_new(struct loop *loop, const struct tls_listener *at)
{
	struct tls_quic *q = calloc(1, sizeof(*q));

	if (!q)
		return NULL;
	q->tls = (struct tls){
		.loop = loop,
		.listener = at->listener,
		.pin = pins_add(&loop->pins, at->pin),
		.fd = -1,
		.is_quic = true,
	};
	return &q->tls;
}

void tls_quic_free(struct tls *t)
{
	if (!t)
		return;
	pins_drop(&t->loop->pins, t->pin);
	mtls_peer_free(quic_of(t)->peer);
	X509_free(quic_of(t)->leaf);
	free(quic_of(t));
}

bool tls_quic_refuses(struct tls *t, struct span name)
{
	const struct certs_now now = {.certs = tls_current_certs(t), .is_down = tls_down_hosts(t)};

	return certs_refuse_name(now.certs, name) || certs_lack_known_name(&now, name);
}

bool tls_quic_hello(struct tls *t, struct span name, bool *ret_requests_certificate)
{
	const struct mtls_policies *policies = certs_policies(tls_current_certs(t));
	struct tls_quic *q = quic_of(t);
	int n = name.n > 0 ? hostname_normalize(name, q->name) : 0;

	q->name[n > 0 ? n : 0] = '\0';
	q->has_bad_name = name.n > 0 && n <= 0;
	mtls_peer_free(q->peer);
	q->peer = policies->n > 0 ? mtls_peer_new(policies, q->name) : NULL;
	*ret_requests_certificate = mtls_policy_for(policies, span_str(q->name)) != NULL;
	return q->peer || policies->n == 0;
}

const struct cert *tls_quic_certificate(struct tls *t, enum cert_kind kind)
{
	const struct certs_now now = {.certs = tls_current_certs(t), .local = t->now.local};
	struct span name = span_str(quic_of(t)->name);
	const struct cert *cert =
		name.n > 0 ? certs_for(now.certs, name, kind) : certs_without_name(&now, kind);

	return cert && cert_open(cert) ? cert : NULL;
}

void tls_quic_present(struct tls *t, const struct cert *cert)
{
	X509_up_ref(cert->leaf);
	X509_free(quic_of(t)->leaf);
	quic_of(t)->leaf = cert->leaf;
}

enum mtls_result tls_quic_verify(struct tls *t, STACK_OF(X509) * sent)
{
	enum mtls_result result =
		mtls_peer_verify(quic_of(t)->peer, certs_policies(tls_current_certs(t)), sent);

	ERR_clear_error();
	return result;
}

/* An invalid name must not count as no name, which would allow every host. */
struct span tls_quic_name(const struct tls *t)
{
	return span_str(const_quic_of(t)->has_bad_name ? "?" : const_quic_of(t)->name);
}

bool tls_quic_covers_name(const struct tls *t, struct span name)
{
	return certs_leaf_covers(const_quic_of(t)->leaf, name);
}

enum mtls_result tls_quic_check_host(
	struct tls *t, struct span host, const struct mtls_identity **ret_identity)
{
	return mtls_peer_check_host(
		quic_of(t)->peer, certs_policies(tls_current_certs(t)), host, ret_identity);
}
