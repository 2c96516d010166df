#include "data/middleware/proof.h"

#include "base/wire.h"

#include <sodium.h>
#include <stdio.h>

enum {
	SIGNATURE_BYTES = 16,
	ALPHABET = sodium_base64_VARIANT_URLSAFE_NO_PADDING,
	CLOCK_SKEW_S = 300, /* the issuing node's clock may be ahead */
	DIFFICULTY_MAX = 32,
};

struct puzzle {
	uint32_t issued_s, difficulty;
};

/* Formats and signs a puzzle. The BLAKE2 personalisation separates these signatures from other uses
 * of the key. */
static struct span sign(
	const struct proof_terms *terms, size_t key, struct puzzle p, char buf[PROOF_TEXT_MAX])
{
	static const uint8_t purpose[crypto_generichash_blake2b_PERSONALBYTES] = "challenge 1";
	char text[sodium_base64_ENCODED_LEN(SIGNATURE_BYTES, ALPHABET)];
	uint8_t fields[ADDR_SOURCE_BYTES + 8], signature[SIGNATURE_BYTES];
	struct wire_writer w = wire_write(fields + ADDR_SOURCE_BYTES, 8);
	crypto_generichash_blake2b_state state;

	addr_source_key(terms->client, fields);
	wire_put_u32(&w, p.issued_s);
	wire_put_u32(&w, p.difficulty);
	crypto_generichash_blake2b_init_salt_personal(&state, terms->keys->secrets[key],
		STICKY_SECRET_BYTES, sizeof(signature), NULL, purpose);
	crypto_generichash_blake2b_update(&state, fields, sizeof(fields));
	if (terms->host.n > 0)
		crypto_generichash_blake2b_update(&state, terms->host.p, terms->host.n);
	crypto_generichash_blake2b_final(&state, signature, sizeof(signature));
	sodium_bin2base64(text, sizeof(text), signature, sizeof(signature), ALPHABET);
	snprintf(buf, PROOF_TEXT_MAX, "1.%u.%u.%s.", p.issued_s, p.difficulty, text);
	return span_str(buf);
}

struct span proof_puzzle(const struct proof_terms *terms, char buf[PROOF_TEXT_MAX])
{
	return sign(terms, 0, (struct puzzle){terms->now_s, terms->difficulty}, buf);
}

/* Reads digits and the byte after them. The signature check rejects unusual spellings. */
static uint32_t read_number(struct wire_reader *r)
{
	uint64_t value = 0;

	for (uint8_t c = wire_u8(r); c >= '0' && c <= '9'; c = wire_u8(r))
		value = (value * 10 + c - '0') & UINT32_MAX;
	return (uint32_t)value;
}

static bool has_enough_work(struct span proof, uint32_t difficulty)
{
	uint8_t hash[crypto_hash_sha256_BYTES];
	struct wire_reader r = wire_read(span_of(hash, sizeof(hash)));

	crypto_hash_sha256(hash, proof.p, proof.n);
	return (uint64_t)wire_u32(&r) >> (DIFFICULTY_MAX - difficulty) == 0;
}

static bool is_solution_of(struct span proof, struct span puzzle)
{
	if (proof.n <= puzzle.n || sodium_memcmp(proof.p, puzzle.p, puzzle.n) != 0)
		return false;
	for (size_t i = puzzle.n; i < proof.n; i++)
		if (proof.p[i] < '0' || proof.p[i] > '9')
			return false;
	return true;
}

bool proof_is_valid(const struct proof_terms *terms, struct span proof)
{
	struct wire_reader r = wire_read(proof);
	char buf[PROOF_TEXT_MAX];
	struct puzzle p;
	int64_t age_s;

	if (proof.n >= PROOF_TEXT_MAX || read_number(&r) != 1)
		return false;
	p.issued_s = read_number(&r);
	p.difficulty = read_number(&r);
	age_s = (int64_t)terms->now_s - p.issued_s;
	if (age_s < -CLOCK_SKEW_S || age_s > terms->duration_s ||
		p.difficulty < terms->difficulty || p.difficulty > DIFFICULTY_MAX ||
		!has_enough_work(proof, p.difficulty))
		return false;
	for (size_t key = 0; key < terms->keys->n; key++)
		if (is_solution_of(proof, sign(terms, key, p, buf)))
			return true;
	return false;
}
