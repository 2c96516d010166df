/* The TLS 1.3 handshake of a QUIC connection. This is the only interface to the TLS library behind
 * ngtcp2's crypto helper. */
#ifndef DATA_HTTP3_CRYPTO_H
#define DATA_HTTP3_CRYPTO_H

#include "data/io/tls_quic.h"

struct ngtcp2_conn;
struct http3_crypto;	/* credentials shared by a worker's handshakes */
struct http3_handshake; /* needed only until the handshake is complete */

/* Initializes the library on first use. Returns NULL on failure. */
struct http3_crypto *http3_crypto_new(void);
void http3_crypto_free(struct http3_crypto *crypto); /* NULL is allowed */

/* Attaches a handshake to `quic`. Borrows its arguments. Returns NULL if out of memory. */
struct http3_handshake *http3_handshake_new(
	struct http3_crypto *crypto, struct ngtcp2_conn *quic, struct tls *tls);
void http3_handshake_free(struct http3_handshake *h); /* NULL is allowed */

/* Applies the client certificate policy to a complete handshake. */
enum mtls_result http3_handshake_verify(struct http3_handshake *h);

/* Completes a verified handshake: queues a session ticket if the client may resume. */
void http3_handshake_finish(struct http3_handshake *h);

#endif
