/* The keys for connection IDs and relay headers, derived from secrets that all nodes share. The
 * first secret protects, and all of them verify, so keys can rotate. Use a set on one thread. */
#ifndef QUIC_KEYS_H
#define QUIC_KEYS_H

#include "base/span.h"

enum { QUIC_SECRET_BYTES = 32, QUIC_SECRETS_MAX = 8 };

struct quic_key {
	uint8_t secret[QUIC_SECRET_BYTES];
	uint8_t relay[16]; /* SipHash key */
	uint8_t hint;	   /* 0 to 6; several keys may have the same */
	struct evp_cipher_ctx_st *encrypt, *decrypt;
};

/* A key set. Zero it before first use. */
struct quic_keys {
	size_t n;
	struct quic_key all[QUIC_SECRETS_MAX];
};

/* Derives the keys, unless the secrets are unchanged. If memory is short, leaves the set empty
 * and returns false. */
bool quic_keys_set(struct quic_keys *keys, const uint8_t (*secrets)[QUIC_SECRET_BYTES], size_t n);
void quic_keys_release(struct quic_keys *keys);

#endif
