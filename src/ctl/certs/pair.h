/* Gets a host's certificate chain from the daemon, and its key from the daemon's files. */
#ifndef CTL_CERTS_PAIR_H
#define CTL_CERTS_PAIR_H

#include "base/arena.h"

struct certs_pair {
	const char *chain, *key; /* PEM; the key matches the first certificate */
	const char *trouble;	 /* why clients may refuse the certificate, or "" */
};

/* `host` is a normalized name, and `key_type` is "rsa", "ecdsa" or "". The result is in the arena. Returns false
 * after printing the error. */
bool certs_pair_find(struct arena *a, const char *socket, const char *host, const char *key_type,
	struct certs_pair *ret);

#endif
