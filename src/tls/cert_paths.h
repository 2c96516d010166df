/* File naming conventions for certificates and keys: those of HAProxy, certbot, dehydrated,
 * acme.sh, lego, Caddy, mkcert and Kubernetes secrets. Nothing here opens a file. Any thread. */
#ifndef TLS_CERT_PATHS_H
#define TLS_CERT_PATHS_H

#include <limits.h>
#include <stdbool.h>

enum { CERT_PATHS_KEYS_MAX = 8 };

/* The files that may belong to a certificate. They need not exist. */
struct cert_paths_companions {
	char keys[CERT_PATHS_KEYS_MAX][PATH_MAX]; /* in order of preference */
	unsigned n_keys;
	char ocsp[PATH_MAX]; /* "" if the path would be too long */
};

/* Lists the companions of the certificate at `path`. A non-NULL `key_path` is the only key. */
void cert_paths_companions(
	const char *path, const char *key_path, struct cert_paths_companions *ret);

enum cert_paths_entry {
	CERT_PATHS_OTHER, /* not a certificate file, but possibly a subdirectory */
	CERT_PATHS_PEM,	  /* NAME.pem */
	CERT_PATHS_CRT,	  /* NAME.crt, NAME.cer or NAME.cert */
	CERT_PATHS_SKIP,  /* hidden, or part of a full chain that another file holds */
};

/* Classifies the entry `name` of a certificate directory. */
enum cert_paths_entry cert_paths_classify(const char *directory, const char *name);

/* Finds the certificate in a per-site directory such as certbot's live/example.org. If permission
 * is denied, it returns the likely path, so that reading it reports the problem. */
bool cert_paths_find_site_certificate(const char *directory, char ret_path[PATH_MAX]);

#endif
