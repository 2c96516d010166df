/* The TLS state of a QUIC connection. Another library runs the handshake and reports its results
 * here, so that the rules for names, certificates and client certificates are those of TCP.
 * Of io/tls.h, only tls_renew() and the functions for use after the handshake apply. */
#ifndef DATA_IO_TLS_QUIC_H
#define DATA_IO_TLS_QUIC_H

#include "data/io/tls.h"
#include "tls/cert.h"
#include "tls/mtls.h"
#include "tls/tickets.h"

/* Creates the TLS state. Returns NULL if out of memory. */
struct tls *tls_quic_new(struct loop *loop, const struct tls_listener *at);
void tls_quic_free(struct tls *t); /* NULL is allowed */

/* Returns whether strict_sni refuses the server name of a ClientHello. */
bool tls_quic_refuses(struct tls *t, struct span name);

/* Records the server name of a ClientHello, which may be empty, and sets whether to request a
 * client certificate. Returns false if out of memory. */
bool tls_quic_hello(struct tls *t, struct span name, bool *ret_requests_certificate);

/* Returns the listener's ticket keys, or NULL if tickets are off. They are valid until the
 * iteration ends. */
const struct tickets *tls_quic_tickets(struct tls *t);

/* Returns the certificate of that kind for the server name, or NULL. It is valid until the
 * iteration ends. */
const struct cert *tls_quic_certificate(struct tls *t, enum cert_kind kind);

/* Records the certificate that the handshake presents, and takes a reference. */
void tls_quic_present(struct tls *t, const struct cert *cert);

/* Verifies the client's certificates, leaf first. The list may be empty. */
enum mtls_result tls_quic_verify(struct tls *t, STACK_OF(X509) * sent);

/* Implement tls_name(), tls_covers_name() and tls_check_host(). */
struct span tls_quic_name(const struct tls *t);
bool tls_quic_covers_name(const struct tls *t, struct span name);
enum mtls_result tls_quic_check_host(
	struct tls *t, struct span host, const struct mtls_identity **ret_identity);

#endif
