#include "runtime/passwords/login_cache.h"

#include <sodium.h>
#include <stdlib.h>

enum { SETS = 256, WAYS = 4, ENTRIES = SETS * WAYS };

struct login_cache_entry {
	struct login_digest digest;
	struct mono until; /* expiry; 0 marks a free entry */
};

void login_cache_init(struct login_cache *cache)
{
	randombytes_buf(cache->_key, sizeof(cache->_key));
	cache->_entries = NULL;
}

void login_cache_release(struct login_cache *cache)
{
	if (cache->_entries)
		sodium_memzero(cache->_entries, ENTRIES * sizeof(*cache->_entries));
	free(cache->_entries);
	sodium_memzero(cache, sizeof(*cache));
}

static void add(crypto_generichash_state *state, struct span part)
{
	uint64_t n = part.n;

	crypto_generichash_update(state, (const uint8_t *)&n, sizeof(n));
	if (n > 0)
		crypto_generichash_update(state, part.p, part.n);
}

struct login_digest login_cache_digest(
	const struct login_cache *cache, const struct credentials *c, const struct addr *client)
{
	const uint8_t known = c->known;
	uint8_t source[ADDR_SOURCE_BYTES] = {0};
	crypto_generichash_state state;
	struct login_digest digest;

	if (client)
		addr_source_key(client, source);
	crypto_generichash_init(&state, cache->_key, sizeof(cache->_key), sizeof(digest.bytes));
	add(&state, span_of(source, client ? sizeof(source) : 0));
	add(&state, c->user);
	add(&state, c->password);
	add(&state, span_str(c->hash));
	add(&state, span_of(&known, 1));
	crypto_generichash_final(&state, digest.bytes, sizeof(digest.bytes));
	sodium_memzero(&state, sizeof(state));
	return digest;
}

bool login_digest_eq(const struct login_digest *a, const struct login_digest *b)
{
	return crypto_verify_16(a->bytes, b->bytes) == 0;
}

static struct login_cache_entry *set_of(
	const struct login_cache *cache, const struct login_digest *digest)
{
	return cache->_entries + (size_t)(digest->bytes[0] % SETS) * WAYS;
}

bool login_cache_find(const struct login_cache *cache, const struct login_digest *digest,
	struct mono now, struct mono *ret_until)
{
	const struct login_cache_entry *set;

	if (!cache->_entries)
		return false;
	set = set_of(cache, digest);
	for (unsigned i = 0; i < WAYS; i++) {
		if (mono_reached(now, set[i].until) || !login_digest_eq(&set[i].digest, digest))
			continue;
		if (ret_until)
			*ret_until = set[i].until;
		return true;
	}
	return false;
}

/* Replaces the same login's entry, or else the one that expires first. */
void login_cache_add(
	struct login_cache *cache, const struct login_digest *digest, struct mono until)
{
	struct login_cache_entry *set, *entry;

	if (!cache->_entries)
		cache->_entries = calloc(ENTRIES, sizeof(*cache->_entries));
	if (!cache->_entries)
		return;
	entry = set = set_of(cache, digest);
	for (unsigned i = 1; i < WAYS && !login_digest_eq(&entry->digest, digest); i++)
		if (set[i].until.us < entry->until.us || login_digest_eq(&set[i].digest, digest))
			entry = &set[i];
	*entry = (struct login_cache_entry){*digest, until};
}
