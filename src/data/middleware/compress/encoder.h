/* Streaming gzip and zstd encoders, and a worker's pool of them. For levels up to 9 and any body size, an
 * encoder takes about 175 KiB with ISA-L, 270 KiB with zlib and at most 600 KiB with zstd.
 * Thread: the pool's owner. */
#ifndef DATA_MIDDLEWARE_COMPRESS_ENCODER_H
#define DATA_MIDDLEWARE_COMPRESS_ENCODER_H

#include "base/span.h"
#include "http/coding.h"

enum {
	ENCODER_BUSY_MAX = 64, /* with as many in use, a pool is full */
	ENCODER_BYTES_MAX = 600 << 10,
	ENCODER_INPUT_MAX = 8192,
	ENCODER_FLUSH_ROOM_MIN = 16, /* with less, a gzip flush can repeat its marker forever */
	ENCODER_DEFAULT_LEVEL = 0,   /* ISA-L for gzip if the build has it, and otherwise level 4 */
	ENCODER_BEST_LEVEL = 10,     /* slow, and so only for the background */
	ENCODER_BEST_BYTES_MAX = 9 << 20, /* of zstd at that level */
};

#define ENCODER_UNKNOWN_SIZE UINT64_MAX

enum encoder_mode {
	ENCODER_CONTINUE, /* may hold back output */
	ENCODER_FLUSH,	  /* makes all input so far decodable */
	ENCODER_FINISH,	  /* ends the stream */
};

enum encoder_result {
	ENCODER_DONE,	/* ready for more input, or finished */
	ENCODER_AGAIN,	/* the output buffer is full; call encoder_run() again */
	ENCODER_FAILED, /* out of memory, or the input differs from the announced size */
};

struct encoder;
struct encoder_pool;

/* Returns NULL if out of memory. */
struct encoder_pool *encoder_pool_new(void);

/* All encoders must have been put back. */
void encoder_pool_free(struct encoder_pool *pool);

unsigned encoder_pool_busy(const struct encoder_pool *pool);

/* A full pool still hands out encoders. The caller decides whether it can afford one more. */
static inline bool encoder_pool_is_full(const struct encoder_pool *pool)
{
	return encoder_pool_busy(pool) >= ENCODER_BUSY_MAX;
}

/* Starts a stream of size_bytes of input, at a level from 1 to 9 or one of the named ones. Returns NULL if out
 * of memory. */
struct encoder *encoder_take(struct encoder_pool *pool, enum http_encoding encoding, unsigned level,
	uint64_t size_bytes);

/* Returns an encoder to its pool, at any point of its stream. */
void encoder_put(struct encoder_pool *pool, struct encoder *e);

/* Returns the buffer for the next input, of ENCODER_INPUT_MAX bytes. */
uint8_t *encoder_input(struct encoder *e);

/* Submits the first n bytes of that buffer. Call encoder_run() until ENCODER_DONE before the next. */
void encoder_submit(struct encoder *e, size_t n, enum encoder_mode mode);

/* Writes at most `room` compressed bytes to `out`, and their number to *ret_n. */
enum encoder_result encoder_run(struct encoder *e, uint8_t *out, size_t room, size_t *ret_n);

#endif
