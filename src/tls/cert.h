/* One server certificate with its chain, private key and OCSP response.
 *
 * The PEM file holds the certificate first, then its chain. tls/cert_paths.h says where a separate
 * key and the OCSP response (DER) are looked for. A loaded certificate is immutable and
 * reference-counted, and any thread may use it.
 *
 * OpenSSL 3.0 takes about half a millisecond to decode each key, including the public key in each
 * certificate. cert_read() therefore checks a file without those decoders, and leaves them to
 * cert_open(). */
#ifndef TLS_CERT_H
#define TLS_CERT_H

#include <limits.h>
#include <openssl/evp.h>
#include <openssl/x509.h>
#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { CERT_WHY_MAX = 256, CERT_FILE_MAX = 1 << 20, CERT_NAMES_MAX = 1024 };

/* A name can have one certificate of each kind. */
enum cert_kind { CERT_RSA, CERT_ECDSA, CERT_KINDS };

enum cert_origin { CERT_FILE, CERT_ACME, CERT_PLACEHOLDER };

struct cert {
	_Atomic unsigned users;
	enum cert_origin origin;
	char *path;	  /* only a label, unless the origin is CERT_FILE */
	char *key_path;	  /* NULL if the key is in the same file */
	bool is_fallback; /* served only for names that no regular certificate has */
	X509 *leaf;	  /* this and the next two: only after cert_open() */
	STACK_OF(X509) * chain;
	EVP_PKEY *key;
	/* OpenSSL's security level accepts either all or none of the certificates with one profile. */
	uint64_t profile;
	enum cert_kind kind; /* Ed25519 counts as ECDSA */
	char key_type[32];   /* "RSA 2048", "ECDSA P-256" */
	char **names;	     /* normalized DNS names; a wildcard of one label is "*.x" */
	size_t n_names;
	bool has_addresses;	       /* `names` also has IPv4 addresses; only with CERT_ACME */
	char *subject, *issuer;	       /* escaped common name, or else the full name */
	int64_t not_before, not_after; /* seconds since 1970, UTC */
	uint8_t *ocsp;		       /* DER; NULL: none */
	size_t ocsp_size;
	int64_t ocsp_until; /* expiry; 0 if the response is for another certificate */

	/* private to cert.c */
	_Atomic bool is_deferred; /* the PEM strings have not been decoded yet */
	pthread_mutex_t opening;
	char *pem, *key_pem;
};

enum cert_failure {
	CERT_INVALID,
	CERT_AUXILIARY,	   /* PEM, but only a key, parameters or a CA certificate */
	CERT_NO_RESOURCES, /* out of memory or file descriptors; try again later */
};

/* Reads the certificate at `path`. The key comes from `key_path`; if that is NULL, from the same
 * file or one next to it. Returns one reference, or NULL with `why` and `ret_failure` set. */
struct cert *cert_read(const char *path, const char *key_path, char why[CERT_WHY_MAX],
	enum cert_failure *ret_failure);

/* Sets `leaf`, `chain` and `key`, unless they are set. It reads no file. Returns false if out of
 * memory. Only certificates from cert_read() need it. */
bool cert_open(const struct cert *c);

/* Parses a certificate, its chain and its key from a PEM string. The origin is CERT_ACME. Returns
 * one reference, or NULL with `why` set. */
struct cert *cert_parse(const char *label, const char *pem, char why[CERT_WHY_MAX]);

/* Like cert_parse(), but adds references to OpenSSL's objects. `chain` may be NULL. Returns NULL
 * if out of memory. */
struct cert *cert_wrap(const char *label, X509 *leaf, STACK_OF(X509) * chain, EVP_PKEY *key);

/* Returns the certificate, its chain and optionally its key as a malloc'd PEM string, or NULL. */
char *cert_pem(const struct cert *c, bool with_key);

/* Returns whether `pattern` is this normalized name, or a wildcard for it. */
bool cert_name_covers(const char *pattern, const char *name);

/* Returns whether the certificate has this normalized name, or a wildcard for it. */
bool cert_covers(const struct cert *c, const char *name);

/* Adds or drops a reference. */
struct cert *cert_use(struct cert *c);
void cert_drop(struct cert *c); /* NULL is allowed */

/* Returns whether to staple the OCSP response at `now_s` (Unix time). Clients reject a response
 * that has expired or belongs to another certificate. */
bool cert_staples(const struct cert *c, int64_t now_s);

/* Returns a static warning about the certificate's validity at `now_s` (Unix time), worded to
 * follow its path, or NULL if there is none. */
const char *cert_trouble(const struct cert *c, int64_t now_s);

#endif
