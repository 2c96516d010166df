/* Keys, signing requests and certificates. Results belong to the caller. Only a function that takes
 * a failure sets one. */
#ifndef ACME_PKI_H
#define ACME_PKI_H

#include "acme/failure.h"

#include <openssl/evp.h>
#include <openssl/x509.h>

#define AUTO_KEY __attribute__((cleanup(pki_free_key))) EVP_PKEY *

void pki_free_key(EVP_PKEY **key);

bool pki_is_key_type(const char *type);

/* Generates a key of a type that pki_is_key_type() accepts. */
EVP_PKEY *pki_new_key(const char *type);

/* Parses an unencrypted PEM private key. Returns NULL on an error. */
EVP_PKEY *pki_parse_key(const char *pem);

char *pki_key_pem(const EVP_PKEY *key);

/* Parses the first certificate in `pem`. Returns NULL on an error. */
X509 *pki_parse_certificate(const char *pem);

/* Frees a memory BIO. Returns its content if `ok`, and otherwise NULL. */
char *pki_take_text(BIO *out, bool ok);

/* Returns a subject with this common name. It is empty if `name` is NULL or too long. */
X509_NAME *pki_subject(const char *name);

/* Returns the extension with these DNS names and IP addresses. */
X509_EXTENSION *pki_alternative_names(const char *const *names, size_t n, bool critical);

/* Returns a signing request for valid DNS names, as DER in base64url, or NULL. */
char *pki_request(EVP_PKEY *key, const char *const *names, size_t n);

/* Returns the self-signed PEM certificate of a TLS-ALPN-01 challenge (RFC 8737), or NULL. */
char *pki_challenge_certificate(EVP_PKEY *key, const char *name, const char *key_authorization);

/* Returns the ARI identifier of the first certificate in `pem` (RFC 9773 4.1). Returns NULL if there
 * is no certificate, or if it has no authority key identifier. */
char *pki_renewal_id(const char *pem);

/* Checks that the PEM chain from the CA is for `key` and `names`, and returns the `certificate` event. */
json_t *pki_certificate_event(const char *pem, const EVP_PKEY *key, const char *const *names,
	size_t n, struct failure *f);

#endif
