#include "seal/ring.h"

#include "base/textfile.h"
#include "base/wire.h"

#include <errno.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct seal_key {
	uint32_t id;
	unsigned line; /* line number in the key file */
	uint8_t bytes[SEAL_KEY_BYTES];
};

/* Allocated with sodium_malloc(). */
struct seal_ring {
	size_t n, active;
	bool has_active;
	uint64_t cluster;
	struct seal_key keys[SEAL_KEYS_MAX];
};

/* Parser state. */
struct reading {
	struct seal_ring *ring;
	const char *name;
	unsigned line;
	char *why;
	size_t why_size;
};

__attribute__((format(printf, 2, 3))) static bool refuse(struct reading *r, const char *fmt, ...)
{
	int n = r->line > 0 ? snprintf(r->why, r->why_size, "%s:%u: ", r->name, r->line)
			    : snprintf(r->why, r->why_size, "%s: ", r->name);
	va_list args;

	if (n < 0 || (size_t)n >= r->why_size)
		return false;
	va_start(args, fmt);
	vsnprintf(r->why + n, r->why_size - (size_t)n, fmt, args);
	va_end(args);
	return false;
}

static bool is_blank(uint8_t c)
{
	return c == ' ' || c == '\t';
}

/* Consumes and returns the line's next word, which is empty at the end. */
static struct span next_word(struct span *line)
{
	const uint8_t *p = line->p, *end = span_end(*line), *start;

	while (p < end && is_blank(*p))
		p++;
	start = p;
	while (p < end && !is_blank(*p))
		p++;
	*line = span_of(p, (size_t)(end - p));
	return span_of(start, (size_t)(p - start));
}

static bool read_id(struct span word, uint32_t *ret)
{
	uint8_t bytes[4];
	struct wire_reader r = wire_read(span_of(bytes, sizeof(bytes)));

	if (word.n != 2 * sizeof(bytes) ||
		sodium_hex2bin(
			bytes, sizeof(bytes), (const char *)word.p, word.n, NULL, NULL, NULL) != 0)
		return false;
	*ret = wire_u32(&r);
	return true;
}

/* Returns 0 for any other word. */
static uint64_t read_cluster(struct span word)
{
	uint32_t high, low;

	if (word.n != 16 || !read_id(span_of(word.p, 8), &high) ||
		!read_id(span_of(word.p + 8, 8), &low))
		return 0;
	return (uint64_t)high << 32 | low;
}

static bool read_bytes(struct span word, uint8_t ret[SEAL_KEY_BYTES])
{
	size_t n = 0;

	return word.n > 0 &&
	       sodium_base642bin(ret, SEAL_KEY_BYTES, (const char *)word.p, word.n, NULL, &n, NULL,
		       sodium_base64_VARIANT_ORIGINAL) == 0 &&
	       n == SEAL_KEY_BYTES;
}

static const struct seal_key *find(const struct seal_ring *ring, uint32_t id)
{
	for (size_t i = 0; i < ring->n; i++)
		if (ring->keys[i].id == id)
			return &ring->keys[i];
	return NULL;
}

static bool parse_state(struct reading *r, struct span state)
{
	struct seal_ring *ring = r->ring;

	if (span_eq(state, span_str("standby")))
		return true;
	if (!span_eq(state, span_str("active")))
		return refuse(r, "the third field must be the key state: `active` or `standby`");
	if (ring->has_active)
		return refuse(r,
			"key %08x is active, but so is %08x of line %u; only one key can be active",
			ring->keys[ring->n].id, ring->keys[ring->active].id,
			ring->keys[ring->active].line);
	ring->active = ring->n;
	ring->has_active = true;
	return true;
}

/* Error messages never quote the line, because any field could be a misplaced key. */
static bool parse_line(struct reading *r, struct span line)
{
	struct seal_ring *ring = r->ring;
	struct span id = next_word(&line), bytes = next_word(&line), state = next_word(&line);
	struct seal_key *key = &ring->keys[ring->n];
	const struct seal_key *same;

	if (!ring->cluster && span_eq(id, span_str("#")) && span_eq(bytes, span_str("cluster")))
		ring->cluster = read_cluster(state);
	if (id.n == 0 || id.p[0] == '#')
		return true;
	if (ring->n == SEAL_KEYS_MAX)
		return refuse(r,
			"more than %d keys: remove those that are no longer active on any node",
			SEAL_KEYS_MAX);
	if (!read_id(id, &key->id))
		return refuse(r, "the first field must be the key ID: 8 hexadecimal digits, as "
				 "`aegislb --genkey` prints them");
	if (!read_bytes(bytes, key->bytes))
		return refuse(r,
			"the second field must be the key: 32 bytes in base64, 44 characters, "
			"as `aegislb --genkey` prints them");
	if (next_word(&line).n > 0)
		return refuse(r, "more than three fields; expected `ID BASE64 STATE`");
	same = find(ring, key->id);
	if (same)
		return refuse(r, "key %08x is also on line %u; key IDs must be unique", key->id,
			same->line);
	key->line = r->line;
	if (!parse_state(r, state))
		return false;
	ring->n++;
	return true;
}

static bool parse_text(struct reading *r, struct span text)
{
	const uint8_t *p = text.p, *end = span_end(text);

	while (p < end) {
		const uint8_t *newline = memchr(p, '\n', (size_t)(end - p));
		const uint8_t *stop = newline ? newline : end;

		r->line++;
		if (!parse_line(r, span_of(p, (size_t)(stop - p))))
			return false;
		p = newline ? newline + 1 : end;
	}
	r->line = 0;
	if (r->ring->n == 0)
		return refuse(r, "the file has no keys; create one with `aegislb --genkey`");
	if (!r->ring->has_active)
		return refuse(r, "no key is active: exactly one line must end with `active`, the "
				 "others with `standby`");
	return true;
}

static bool parse_raw_text(struct reading *r, struct span raw)
{
	char *text;
	bool ok;

	if (textfile_is_utf16(raw))
		return refuse(r, TEXTFILE_IS_UTF16);
	text = sodium_malloc(raw.n + 1);
	ok = text ? parse_text(r, span_of(text, textfile_normalize(raw, text)))
		  : refuse(r, "out of memory");
	sodium_free(text);
	return ok;
}

struct seal_ring *seal_ring_parse(struct span text, const char *name, char *why, size_t why_size)
{
	struct reading r = {sodium_malloc(sizeof(struct seal_ring)), name, 0, why, why_size};

	if (!r.ring) {
		refuse(&r, "out of memory");
		return NULL;
	}
	sodium_memzero(r.ring, sizeof(*r.ring));
	if (!parse_raw_text(&r, text)) {
		sodium_free(r.ring);
		return NULL;
	}
	sodium_mprotect_readonly(r.ring);
	return r.ring;
}

void seal_ring_free(struct seal_ring *ring)
{
	sodium_free(ring); /* also wipes the keys */
}

struct seal_ring *seal_ring_load(const char *path, char *why, size_t why_size)
{
	struct reading r = {NULL, path, 0, why, why_size};
	struct seal_ring *ring = NULL;
	struct textfile file;
	int error = textfile_read(path, SEAL_FILE_MAX, 0, &file);

	if (error == EINVAL)
		refuse(&r, "not a regular file");
	else if (file.stat.st_mode & 077)
		refuse(&r, "mode %04o gives other users access to the keys: chmod 0600 %s",
			(unsigned)file.stat.st_mode & 07777, path);
	else if (error == EFBIG)
		refuse(&r, "%lld bytes: a key file has at most %d", (long long)file.stat.st_size,
			SEAL_FILE_MAX);
	else if (error)
		refuse(&r, "%s", strerror(error));
	else
		ring = seal_ring_parse(span_of(file.text, file.size), path, why, why_size);
	textfile_release(&file);
	return ring;
}

size_t seal_ring_count(const struct seal_ring *ring)
{
	return ring->n;
}

uint32_t seal_ring_id(const struct seal_ring *ring, size_t index)
{
	return ring->keys[index].id;
}

uint32_t seal_ring_active(const struct seal_ring *ring)
{
	return ring->keys[ring->active].id;
}

uint64_t seal_ring_cluster(const struct seal_ring *ring)
{
	return ring->cluster;
}

bool seal_ring_holds(const struct seal_ring *ring, uint32_t id)
{
	return find(ring, id) != NULL;
}

const uint8_t *seal_ring_key(const struct seal_ring *ring, uint32_t id)
{
	const struct seal_key *key = find(ring, id);

	return key ? key->bytes : NULL;
}

bool seal_ring_equal(const struct seal_ring *a, const struct seal_ring *b)
{
	if (a->n != b->n || seal_ring_active(a) != seal_ring_active(b))
		return false;
	for (size_t i = 0; i < a->n; i++) {
		const uint8_t *other = seal_ring_key(b, a->keys[i].id);

		if (!other || sodium_memcmp(a->keys[i].bytes, other, SEAL_KEY_BYTES) != 0)
			return false;
	}
	return true;
}

void seal_ring_generate(char ret[SEAL_LINE_SIZE])
{
	uint8_t key[SEAL_KEY_BYTES];
	char text[sodium_base64_ENCODED_LEN(sizeof(key), sodium_base64_VARIANT_ORIGINAL)];

	randombytes_buf(key, sizeof(key));
	sodium_bin2base64(text, sizeof(text), key, sizeof(key), sodium_base64_VARIANT_ORIGINAL);
	snprintf(ret, SEAL_LINE_SIZE, "%08x %s active\n", randombytes_random(), text);
	sodium_memzero(key, sizeof(key));
	sodium_memzero(text, sizeof(text));
}
