/* gzip at the default level, decoded by zlib. A build without ISA-L must pass too. */
#include "data/middleware/compress/encoder.h"
#include "data/middleware/compress/isal_gzip.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>
#include <zlib.h>

#ifndef SEEDS
#define SEEDS 300
#endif

enum { SIZE = 200000, ROOM = 16000, GUARD = 0xa5, GUARD_BYTES = 64 };

static uint8_t text[SIZE], packed[4 * SIZE], unpacked[SIZE + 1], earlier[4 * SIZE];
static size_t n_text, n_packed;
static uint64_t state;

static size_t below(size_t n)
{
	state = state * 6364136223846793005U + 1442695040888963407U;
	return (size_t)(state >> 33) % n;
}

/* Returns a number from 1 to `max`, and often a small one. */
static size_t some_size(size_t max)
{
	size_t limit = (size_t)1 << below(19);

	return 1 + below(limit < max ? limit : max);
}

static void write_words(uint8_t *to, size_t n)
{
	for (size_t i = 0; i < n; i += 8) {
		uint64_t word = (below(300) + 1) * 0x9e3779b97f4a7c15U;

		memcpy(to + i, &word, n - i < 8 ? n - i : 8);
	}
}

/* Fills `text` with runs of words, incompressible bytes, zeros and copies. */
static void write_text(size_t size)
{
	for (size_t at = 0, n; at < size; at += n) {
		size_t kind = below(4), distance = at > 0 ? some_size(at) : 0;

		n = some_size(size - at);
		write_words(text + at, n);
		for (size_t i = at; kind > 0 && i < at + n; i++)
			text[i] = kind == 1   ? (uint8_t)below(256)
				  : kind == 2 ? 0
					      : text[i - distance];
	}
}

static struct encoder *take(struct encoder_pool *pool, enum http_encoding encoding, unsigned level)
{
	n_text = n_packed = 0;
	return encoder_take(pool, encoding, level, ENCODER_UNKNOWN_SIZE);
}

/* Compresses the next n bytes of `text` into `packed`, at most `room` bytes at a time. */
static void feed(struct encoder *e, size_t n, enum encoder_mode mode, size_t room)
{
	enum encoder_result result = ENCODER_AGAIN;

	if (mode == ENCODER_FLUSH && room < ENCODER_FLUSH_ROOM_MIN)
		room = ENCODER_FLUSH_ROOM_MIN;
	memset(encoder_input(e), '?', ENCODER_INPUT_MAX);
	memcpy(encoder_input(e), text + n_text, n);
	n_text += n;
	encoder_submit(e, n, mode);
	while (result == ENCODER_AGAIN && n_packed + room + GUARD_BYTES <= sizeof(packed)) {
		uint8_t *guard = memset(packed + n_packed + room, GUARD, GUARD_BYTES);

		result = encoder_run(e, packed + n_packed, room, &n);
		if (guard[0] != GUARD || memcmp(guard, guard + 1, GUARD_BYTES - 1) != 0)
			cr_assert_fail("wrote beyond %zu bytes", room);
		n_packed += n;
	}
	if (result != ENCODER_DONE)
		cr_assert_fail("mode %d with room for %zu bytes does not end", mode, room);
}

/* Tests whether the output so far decodes to all the input so far. */
static bool decodes(z_stream *z, bool has_ended)
{
	size_t from = z->total_out;
	int result;

	z->next_in = packed + z->total_in;
	z->avail_in = (unsigned)(n_packed - z->total_in);
	z->next_out = unpacked + from;
	z->avail_out = (unsigned)(sizeof(unpacked) - from);
	result = inflate(z, Z_SYNC_FLUSH);
	return (has_ended ? result == Z_STREAM_END : result == Z_OK || result == Z_BUF_ERROR) &&
	       z->avail_in == 0 && z->total_out == n_text &&
	       memcmp(unpacked + from, text + from, n_text - from) == 0;
}

/* Runs the stream that the seed describes. Some streams are abandoned, with output pending. */
static void run_stream(struct encoder_pool *pool, unsigned seed)
{
	struct encoder *e = take(pool, HTTP_ENCODING_GZIP, ENCODER_DEFAULT_LEVEL);
	size_t size, piece_max, room_max, flush_odds, n;
	z_stream z = {0};

	state = seed;
	size = some_size(SIZE) - 1;
	piece_max = below(2) ? ENCODER_INPUT_MAX : size / 500 + some_size(1000);
	room_max = some_size(ROOM);
	flush_odds = some_size(1000);
	write_text(size);
	inflateInit2(&z, 15 + 16);
	while ((n = below(3) ? piece_max : some_size(piece_max)) <= size - n_text) {
		bool flushes = below(flush_odds) == 0, is_separate = flushes && below(4) > 0;

		feed(e, n, flushes && !is_separate ? ENCODER_FLUSH : ENCODER_CONTINUE,
			1 + below(room_max));
		if (is_separate)
			feed(e, 0, ENCODER_FLUSH, 1 + below(room_max));
		if (flushes && !decodes(&z, false))
			cr_assert_fail("seed %u: the flush after %zu bytes", seed, n_text);
	}
	if (below(5) == 0) {
		encoder_submit(e, 100, (enum encoder_mode)below(3));
		encoder_run(e, unpacked, some_size(100), &n);
	} else {
		feed(e, below(2) ? size - n_text : 0, ENCODER_FINISH, 1 + below(room_max));
		cr_assert(decodes(&z, true), "seed %u", seed);
	}
	inflateEnd(&z);
	encoder_put(pool, e);
}

/* Both runs of a seed use the same encoder, because ISA-L's output can vary with its address. */
Test(isal_gzip, generated_streams_decode_and_do_not_depend_on_earlier_streams)
{
	struct encoder_pool *pool = encoder_pool_new();

	for (unsigned seed = 0; seed < SEEDS; seed++) {
		size_t n;

		run_stream(pool, seed);
		n = n_packed;
		memcpy(earlier, packed, n);
		run_stream(pool, SEEDS + seed);
		run_stream(pool, seed);
		cr_assert(n_packed == n && memcmp(packed, earlier, n) == 0, "seed %u", seed);
	}
	encoder_pool_free(pool);
}

/* Compresses 24,000 bytes of words and `first` more before them. Returns a checksum of the output. */
static unsigned long pack_words(enum http_encoding encoding, unsigned level, size_t first)
{
	struct encoder_pool *pool = encoder_pool_new();
	struct encoder *e = take(pool, encoding, level);

	state = 1;
	write_words(text, SIZE);
	feed(e, first, ENCODER_CONTINUE, ROOM);
	for (unsigned i = 0; i < 3; i++)
		feed(e, 8000, ENCODER_CONTINUE, ROOM);
	feed(e, 0, ENCODER_FINISH, ROOM);
	encoder_put(pool, e);
	encoder_pool_free(pool);
	return crc32(0, packed, (unsigned)n_packed);
}

Test(isal_gzip, the_default_level_is_4_except_with_isal)
{
	cr_expect_eq(pack_words(HTTP_ENCODING_ZSTD, ENCODER_DEFAULT_LEVEL, 1000),
		pack_words(HTTP_ENCODING_ZSTD, 4, 1000));
	cr_expect_eq(pack_words(HTTP_ENCODING_GZIP, ENCODER_DEFAULT_LEVEL, 1000) !=
			     pack_words(HTTP_ENCODING_GZIP, 4, 1000),
		isal_gzip_is_built_in());
}

Test(isal_gzip, a_short_first_input_does_not_worsen_compression)
{
	size_t usual;

	pack_words(HTTP_ENCODING_GZIP, ENCODER_DEFAULT_LEVEL, 1000);
	usual = n_packed;
	pack_words(HTTP_ENCODING_GZIP, ENCODER_DEFAULT_LEVEL, 10);
	cr_expect_leq(n_packed, usual + 20, "%zu bytes instead of %zu", n_packed, usual);
}

Test(isal_gzip, similar_events_take_a_few_bytes_each)
{
	struct encoder_pool *pool = encoder_pool_new();
	struct encoder *e = take(pool, HTTP_ENCODING_GZIP, ENCODER_DEFAULT_LEVEL);

	for (unsigned i = 0; i < 100; i++) {
		int n = snprintf((char *)text + n_text, SIZE - n_text,
			"event: progress\ndata: {\"id\": %u, \"state\": \"running\"}\n\n", i);

		feed(e, (size_t)n, ENCODER_CONTINUE, ROOM);
		feed(e, 0, ENCODER_FLUSH, ROOM);
	}
	cr_expect_leq(n_packed, 2000, "%zu bytes", n_packed);
	encoder_put(pool, e);
	encoder_pool_free(pool);
}
