/* Encrypts session affinity cookies with XChaCha20-Poly1305. A cookie holds a hash of the server's
 * name and its creation time. Cluster nodes share their secrets, and a single node keeps one
 * in state_dir. Only the control thread counts references. */
#ifndef STICKY_STICKY_H
#define STICKY_STICKY_H

#include "base/span.h"

enum {
	STICKY_SECRET_BYTES = 32,
	STICKY_SECRETS_MAX = 8,
	STICKY_TEXT_LEN = 70, /* the length of a cookie's value */
};

struct sticky {
	unsigned users;
	size_t n;
	uint8_t secrets[STICKY_SECRETS_MAX]
		       [STICKY_SECRET_BYTES]; /* the first encrypts, and all decrypt */
	uint8_t mark_keys[STICKY_SECRETS_MAX][16];
};

/* The contents of a cookie. */
struct sticky_contents {
	uint64_t server;  /* snapshot_server.name_hash */
	uint32_t since_s; /* Unix time */
	uint64_t node;	  /* the server's node, or 0; only sticky_names_node() reads it */
};

/* Copies n secrets, at least one. Returns NULL if out of memory. _use and _drop accept NULL. */
struct sticky *sticky_new(const uint8_t (*secrets)[STICKY_SECRET_BYTES], size_t n);
struct sticky *sticky_use(struct sticky *s);
void sticky_drop(struct sticky *s);

/* Encrypt and decrypt a cookie. It is valid only for the backend that it was created for. */
void sticky_seal(const struct sticky *s, struct span backend,
	const struct sticky_contents *contents, char ret[STICKY_TEXT_LEN + 1]);
bool sticky_open(
	const struct sticky *s, struct span backend, struct span text, struct sticky_contents *ret);

/* Tests whether a cookie was made for a server of this node, without decrypting it. The node's mark
 * takes the place of some random bytes. */
bool sticky_names_node(const struct sticky *s, struct span text, uint64_t node);

#endif
