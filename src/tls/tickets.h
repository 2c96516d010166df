/* Keys for TLS session tickets (RFC 5077 4), rotated every TICKETS_PERIOD_S. The current key
 * encrypts. The keys of the two previous periods and of the next one (for clock skew) also
 * decrypt. A key depends only on a secret and the period number, so nodes that share the secret
 * accept each other's tickets without exchanging messages.
 *
 * A key set is immutable and owned by its creator. Never log its contents. */
#ifndef TLS_TICKETS_H
#define TLS_TICKETS_H

#include <stddef.h>
#include <stdint.h>

enum {
	TICKETS_PERIOD_S = 12 * 60 * 60,
	TICKETS_SECRET_BYTES = 32,
	TICKETS_SECRETS_MAX = 8, /* further secrets are ignored */
	TICKETS_QUIC_BYTES = 64,
};

struct ticket_key {
	uint8_t name[16]; /* sent with the ticket */
	uint8_t cipher[32], mac[32];
};

struct tickets {
	uint64_t period;
	unsigned n_keys;
	struct ticket_key keys[TICKETS_SECRETS_MAX * 4]; /* the first one encrypts */
	/* From the active secret only. QUIC's TLS library derives its own rotating keys from it. */
	uint8_t quic[TICKETS_QUIC_BYTES];
};

/* Derives the keys for the Unix time `wall_s`. `secrets` holds `n` secrets of
 * TICKETS_SECRET_BYTES, the active one first. Returns NULL if out of memory or `n` is 0. */
struct tickets *tickets_new(const uint8_t *secrets, size_t n, uint64_t wall_s);
void tickets_free(struct tickets *t); /* wipes; NULL is allowed */

/* Returns the key with this name, or NULL. */
const struct ticket_key *tickets_find(const struct tickets *t, const uint8_t name[16]);

#endif
