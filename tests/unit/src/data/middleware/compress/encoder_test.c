#include "data/middleware/compress/encoder.h"

#include <criterion/criterion.h>
#include <string.h>
#include <zlib.h>
#include <zstd.h>

enum { SIZE = 300000 };

static uint8_t text[SIZE], packed[2 * SIZE], unpacked[SIZE];
static size_t zstd_state_bytes;

size_t __real_ZSTD_freeCCtx(ZSTD_CCtx *z);
size_t __wrap_ZSTD_freeCCtx(ZSTD_CCtx *z);

size_t __wrap_ZSTD_freeCCtx(ZSTD_CCtx *z)
{
	zstd_state_bytes = ZSTD_sizeof_CCtx(z);
	return __real_ZSTD_freeCCtx(z);
}

/* Compresses `size` bytes into `packed`, at most `room` at a time. Returns the compressed size. */
static size_t pack(struct encoder *e, size_t size, size_t room)
{
	size_t total = 0;

	for (size_t i = 0; i < size; i++)
		text[i] = (uint8_t)(i * i * i >> 17);
	for (size_t at = 0; at < size; at += ENCODER_INPUT_MAX) {
		bool is_last = size - at <= ENCODER_INPUT_MAX;
		size_t n = is_last ? size - at : ENCODER_INPUT_MAX;
		enum encoder_result result;

		memcpy(encoder_input(e), text + at, n);
		encoder_submit(e, n, is_last ? ENCODER_FINISH : ENCODER_CONTINUE);
		do {
			result = encoder_run(e, packed + total, room, &n);
			total += n;
		} while (result == ENCODER_AGAIN);
		cr_assert_eq(result, ENCODER_DONE);
	}
	return total;
}

static size_t unpack(enum http_encoding encoding, size_t n)
{
	z_stream z = {.next_in = packed,
		.avail_in = (unsigned)n,
		.next_out = unpacked,
		.avail_out = SIZE};

	if (encoding == HTTP_ENCODING_ZSTD)
		return ZSTD_decompress(unpacked, SIZE, packed, n);
	inflateInit2(&z, 15 + 16);
	cr_expect(inflate(&z, Z_FINISH) == Z_STREAM_END && z.avail_in == 0);
	inflateEnd(&z);
	return z.total_out;
}

Test(encoder, a_reused_encoder_handles_any_size_level_and_output_buffer)
{
	static const size_t sizes[] = {1, 8192, SIZE, 8193, 65535, 65536, 65537, 131072};
	struct encoder_pool *pool = encoder_pool_new();

	for (unsigned i = 0; i < 8 * sizeof(sizes) / sizeof(sizes[0]); i++) {
		enum http_encoding encoding = i & 1 ? HTTP_ENCODING_ZSTD : HTTP_ENCODING_GZIP;
		size_t size = sizes[i / 8];
		struct encoder *e = encoder_take(
			pool, encoding, 1 + i / 4 % 9, i & 2 ? size : ENCODER_UNKNOWN_SIZE);

		cr_assert_eq(unpack(encoding, pack(e, size, i & 4 ? 1 : 8192)), size, "case %u", i);
		cr_assert(memcmp(unpacked, text, size) == 0, "case %u", i);
		encoder_put(pool, e);
	}
	encoder_pool_free(pool);
}

Test(encoder, zstd_takes_at_most_600_kib_at_any_level)
{
	for (unsigned level = 1; level <= 9; level++) {
		struct encoder_pool *pool = encoder_pool_new();
		struct encoder *e =
			encoder_take(pool, HTTP_ENCODING_ZSTD, level, ENCODER_UNKNOWN_SIZE);

		pack(e, SIZE, 8192);
		encoder_put(pool, e);
		encoder_pool_free(pool);
		cr_expect(zstd_state_bytes > 0 && zstd_state_bytes + ENCODER_INPUT_MAX <= 600 << 10,
			"level %u: %zu", level, zstd_state_bytes);
	}
}

Test(encoder, zstd_fails_if_the_announced_size_is_wrong)
{
	struct encoder_pool *pool = encoder_pool_new();
	struct encoder *e = encoder_take(pool, HTTP_ENCODING_ZSTD, 4, 100);
	size_t n;

	encoder_submit(e, 10, ENCODER_CONTINUE);
	cr_expect_eq(encoder_run(e, packed, sizeof(packed), &n), ENCODER_DONE);
	encoder_submit(e, 0, ENCODER_FINISH);
	cr_expect_eq(encoder_run(e, packed, sizeof(packed), &n), ENCODER_FAILED);
	encoder_put(pool, e);
	encoder_pool_free(pool);
}
