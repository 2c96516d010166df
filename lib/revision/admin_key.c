#include "config-build.h"

#include "revision/admin_key.h"

#include "base/textfile.h"

#include <sodium.h>
#include <stdio.h>

#define PUBLIC_PREFIX "admin1-"
#define REVISION_LABEL "revision-secret-1"
#define VARIANT sodium_base64_VARIANT_URLSAFE_NO_PADDING

enum { CHECK_BYTES = 2, SECRET_BYTES = 32, SECRET_TEXT_SIZE = 48, FILE_MAX = 4096 };

/* --- public keys --- */

static void append_check(uint8_t bytes[ADMIN_PUBLIC_BYTES + CHECK_BYTES])
{
	uint8_t hash[crypto_generichash_BYTES_MIN];

	crypto_generichash(hash, sizeof(hash), bytes, ADMIN_PUBLIC_BYTES, NULL, 0);
	memcpy(bytes + ADMIN_PUBLIC_BYTES, hash, CHECK_BYTES);
}

const char *admin_public_format(const struct admin_public *key, char buf[ADMIN_PUBLIC_TEXT_SIZE])
{
	uint8_t bytes[ADMIN_PUBLIC_BYTES + CHECK_BYTES];

	memcpy(bytes, key->bytes, ADMIN_PUBLIC_BYTES);
	append_check(bytes);
	sodium_bin2base64(stpcpy(buf, PUBLIC_PREFIX),
		ADMIN_PUBLIC_TEXT_SIZE - strlen(PUBLIC_PREFIX), bytes, sizeof(bytes), VARIANT);
	return buf;
}

static bool read_base64(const char *text, uint8_t *ret, size_t size)
{
	size_t n = 0;

	return sodium_base642bin(ret, size, text, strlen(text), " \t", &n, NULL, VARIANT) == 0 &&
	       n == size;
}

bool admin_public_parse(const char *text, struct admin_public *ret)
{
	uint8_t bytes[ADMIN_PUBLIC_BYTES + CHECK_BYTES];
	char again[ADMIN_PUBLIC_TEXT_SIZE];

	if (!text_starts(text, PUBLIC_PREFIX) ||
		!read_base64(text + strlen(PUBLIC_PREFIX), bytes, sizeof(bytes)))
		return false;
	memcpy(ret->bytes, bytes, ADMIN_PUBLIC_BYTES);
	return strcmp(admin_public_format(ret, again), text) == 0;
}

bool admin_public_is_in(const struct admin_public *key, const struct admin_public *keys, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (memcmp(key->bytes, keys[i].bytes, ADMIN_PUBLIC_BYTES) == 0)
			return true;
	return false;
}

/* --- admin.key --- */

void admin_key_generate(struct admin_key *ret)
{
	*ret = (struct admin_key){0};
	crypto_sign_keypair(ret->public.bytes, ret->secret);
}

const char *admin_key_format(const struct admin_key *key, char buf[ADMIN_KEY_TEXT_SIZE])
{
	char public[ADMIN_PUBLIC_TEXT_SIZE], text[SECRET_TEXT_SIZE];
	uint8_t seed[SECRET_BYTES];
	int n;

	crypto_sign_ed25519_sk_to_seed(seed, key->secret);
	n = snprintf(buf, ADMIN_KEY_TEXT_SIZE,
		"# Signs shared configurations. Keep it secret. Its public half is\n"
		"# %s\n" ADMIN_KEY_SECRET_LABEL " %s\n",
		admin_public_format(&key->public, public),
		sodium_bin2base64(text, sizeof(text), seed, sizeof(seed), VARIANT));
	if (key->has_revision_key)
		snprintf(buf + n, ADMIN_KEY_TEXT_SIZE - (size_t)n, REVISION_LABEL " %s\n",
			sodium_bin2base64(text, sizeof(text), key->revision_key.bytes,
				REVISION_KEY_BYTES, VARIANT));
	sodium_memzero(seed, sizeof(seed));
	sodium_memzero(text, sizeof(text));
	return buf;
}

/* Reads "LABEL BASE64", unless `is_read` says that the file had it before. */
static bool read_secret(const char *line, const char *label, uint8_t *ret, bool *is_read)
{
	if (*is_read || !text_starts(line, label) || !strchr(" \t", line[strlen(label)]))
		return false;
	*is_read = read_base64(line + strlen(label), ret, SECRET_BYTES);
	return *is_read;
}

const char *admin_key_parse(struct span text, struct admin_key *ret)
{
	char lines[FILE_MAX + 1] = "", *rest = lines;
	uint8_t seed[SECRET_BYTES];
	bool has_seed = false, is_valid = text.n <= FILE_MAX;

	*ret = (struct admin_key){0};
	if (textfile_is_utf16(text))
		return TEXTFILE_IS_UTF16;
	if (is_valid)
		textfile_normalize(text, lines);
	while (is_valid && rest) {
		const char *line = strsep(&rest, "\n");

		is_valid = !line[0] || line[0] == '#' ||
			   read_secret(line, ADMIN_KEY_SECRET_LABEL, seed, &has_seed) ||
			   read_secret(line, REVISION_LABEL, ret->revision_key.bytes,
				   &ret->has_revision_key);
	}
	if (is_valid && has_seed)
		crypto_sign_seed_keypair(ret->public.bytes, ret->secret, seed);
	sodium_memzero(lines, sizeof(lines));
	sodium_memzero(seed, sizeof(seed));
	if (!has_seed)
		return "it is not an admin key, which has a complete line that starts "
		       "with " ADMIN_KEY_SECRET_LABEL;
	return is_valid ? NULL : "it has a damaged, repeated or unknown line";
}

/* --- signatures --- */

static void digest_of(const char *purpose, struct span message, uint8_t ret[64])
{
	static const uint8_t domain[] = "aegislb admin signature 1";
	crypto_generichash_state state;

	crypto_generichash_init(&state, NULL, 0, 64);
	crypto_generichash_update(&state, domain, sizeof(domain));
	crypto_generichash_update(&state, (const uint8_t *)purpose, strlen(purpose) + 1);
	crypto_generichash_update(&state, message.p, message.n);
	crypto_generichash_final(&state, ret, 64);
}

void admin_key_sign(const struct admin_key *key, const char *purpose, struct span message,
	uint8_t ret[ADMIN_SIGNATURE_BYTES])
{
	uint8_t digest[64];

	digest_of(purpose, message, digest);
	crypto_sign_detached(ret, NULL, digest, sizeof(digest), key->secret);
}

bool admin_public_verify(const struct admin_public *key, const char *purpose, struct span message,
	const uint8_t signature[ADMIN_SIGNATURE_BYTES])
{
	uint8_t digest[64];

	digest_of(purpose, message, digest);
	return crypto_sign_verify_detached(signature, digest, sizeof(digest), key->bytes) == 0;
}

struct revision_key revision_key_derive(const uint8_t *tls_key)
{
	struct revision_key key;

	crypto_kdf_derive_from_key(key.bytes, sizeof(key.bytes), 1, "revision", tls_key);
	return key;
}
