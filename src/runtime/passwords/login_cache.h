/* Remembers valid logins for five minutes, as keyed digests. A digest covers the user's stored
 * hash, so it no longer matches once the user is changed or removed.
 *
 * Any thread may call login_cache_digest(). The owner must serialize the other calls. */
#ifndef RUNTIME_PASSWORDS_LOGIN_CACHE_H
#define RUNTIME_PASSWORDS_LOGIN_CACHE_H

#include "base/mono.h"
#include "base/span.h"
#include "net/addr.h"

enum { LOGIN_CACHE_MS = 5 * 60 * 1000 };

struct credentials {
	struct span user, password;
	const char *hash; /* from the users file */
	bool known;	  /* false: an unknown user, and `hash` is another user's */
};

struct login_digest {
	uint8_t bytes[16];
};

struct login_cache {
	uint8_t _key[32];
	struct login_cache_entry *_entries; /* allocated on first use */
};

void login_cache_init(struct login_cache *cache); /* requires sodium_init() */
void login_cache_release(struct login_cache *cache);

/* Returns the key of a login in this cache. Pass the `client` for any lookup that comes before the
 * throttle, or a throttled client could test guesses against other clients' logins. */
struct login_digest login_cache_digest(
	const struct login_cache *cache, const struct credentials *c, const struct addr *client);

bool login_digest_eq(const struct login_digest *a, const struct login_digest *b);

/* Returns whether the login is cached, and its expiry in *ret_until unless that is NULL. */
bool login_cache_find(const struct login_cache *cache, const struct login_digest *digest,
	struct mono now, struct mono *ret_until);

/* May evict another login. Does nothing if out of memory. */
void login_cache_add(
	struct login_cache *cache, const struct login_digest *digest, struct mono until);

#endif
