#include "data/middleware/compress/encoder.h"

#include "base/asan.h"
#include "base/bug.h"
#include "data/middleware/compress/isal_gzip.h"

#include <stdlib.h>
#include <sys/param.h>
#include <zlib.h>
#include <zstd.h>

enum {
	IDLE_MAX = 4,	    /* kept for reuse, for each library */
	FALLBACK_LEVEL = 4, /* the default level of zlib and zstd */
	GZIP_WINDOW = 15 + 16,
	GZIP_MEMORY_LEVEL = 8,
	/* libzstd's defaults would take megabytes. Browsers accept windows up to 8 MiB (RFC 9659). */
	WINDOW_LOG = 16,
	TABLE_LOG = 14,
	LEVEL_OFFSET = 3, /* level 4 is zstd's level 1 */
	BEST_ZSTD_LEVEL = 17,
	BEST_WINDOW_LOG = 21,
	BEST_HASH_LOG = 19,
	BEST_CHAIN_LOG = 20,
};

enum library { LIBRARY_ZLIB, LIBRARY_ISAL, LIBRARY_ZSTD, LIBRARY_COUNT };

struct encoder {
	enum library library;
	z_stream gzip;
	struct isal_gzip *isal;
	ZSTD_CCtx *zstd;
	unsigned gzip_level;
	enum encoder_mode mode;
	size_t n_in, n_read;
	uint8_t in[ENCODER_INPUT_MAX];
};

struct idle_encoders {
	struct encoder *all[IDLE_MAX];
	unsigned n;
};

struct encoder_pool {
	struct idle_encoders idle[LIBRARY_COUNT];
	unsigned n_busy;
};

/* --- gzip from zlib --- */

/* Another level needs a new state. In zlib 1.2.11, deflateParams() would write the gzip header to the
 * previous stream's output buffer. */
static bool gzip_start(struct encoder *e, unsigned level)
{
	if (e->gzip_level == level)
		return deflateReset(&e->gzip) == Z_OK;
	deflateEnd(&e->gzip);
	e->gzip_level = level;
	return deflateInit2(&e->gzip, (int)level, Z_DEFLATED, GZIP_WINDOW, GZIP_MEMORY_LEVEL,
		       Z_DEFAULT_STRATEGY) == Z_OK;
}

static enum encoder_result gzip_run(struct encoder *e, uint8_t *out, size_t room, size_t *ret_n)
{
	static const int modes[] = {
		[ENCODER_CONTINUE] = Z_NO_FLUSH,
		[ENCODER_FLUSH] = Z_SYNC_FLUSH,
		[ENCODER_FINISH] = Z_FINISH,
	};
	z_stream *z = &e->gzip;
	int result;

	z->next_in = e->in + e->n_read;
	z->avail_in = (unsigned)(e->n_in - e->n_read);
	z->next_out = out;
	z->avail_out = (unsigned)room;
	result = deflate(z, modes[e->mode]);
	e->n_read = e->n_in - z->avail_in;
	*ret_n = room - z->avail_out;
	return z->avail_out == 0 && result != Z_STREAM_END ? ENCODER_AGAIN : ENCODER_DONE;
}

/* --- gzip from ISA-L --- */

static bool isal_start(struct encoder *e)
{
	if (!e->isal)
		e->isal = isal_gzip_new();
	if (!e->isal)
		return false;
	isal_gzip_start(e->isal);
	return true;
}

static enum encoder_result isal_run(struct encoder *e, uint8_t *out, size_t room, size_t *ret_n)
{
	struct span in = span_of(e->in + e->n_read, e->n_in - e->n_read);
	enum encoder_result result = isal_gzip_run(e->isal, &in, e->mode, out, room, ret_n);

	e->n_read = e->n_in - in.n;
	return result;
}

/* --- zstd --- */

/* The setters fail only for a value out of range. A known size makes a short body's state smaller. */
static bool zstd_start(struct encoder *e, unsigned level, uint64_t size_bytes)
{
	bool is_best = level == ENCODER_BEST_LEVEL;

	if (!e->zstd)
		e->zstd = ZSTD_createCCtx();
	if (!e->zstd)
		return false;
	ZSTD_CCtx_reset(e->zstd, ZSTD_reset_session_only);
	ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_compressionLevel,
		is_best ? BEST_ZSTD_LEVEL : MAX((int)level - LEVEL_OFFSET, 1));
	ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_windowLog, is_best ? BEST_WINDOW_LOG : WINDOW_LOG);
	ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_hashLog, is_best ? BEST_HASH_LOG : TABLE_LOG);
	ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_chainLog, is_best ? BEST_CHAIN_LOG : TABLE_LOG);
	if (size_bytes != ENCODER_UNKNOWN_SIZE)
		ZSTD_CCtx_setPledgedSrcSize(e->zstd, size_bytes);
	return true;
}

static enum encoder_result zstd_run(struct encoder *e, void *out, size_t room, size_t *ret_n)
{
	static const ZSTD_EndDirective modes[] = {
		[ENCODER_CONTINUE] = ZSTD_e_continue,
		[ENCODER_FLUSH] = ZSTD_e_flush,
		[ENCODER_FINISH] = ZSTD_e_end,
	};
	ZSTD_inBuffer from = {.src = e->in, .size = e->n_in, .pos = e->n_read};
	ZSTD_outBuffer to = {.dst = out, .size = room};
	size_t left = ZSTD_compressStream2(e->zstd, &to, &from, modes[e->mode]);

	if (ZSTD_isError(left))
		return ENCODER_FAILED;
	e->n_read = from.pos;
	*ret_n = to.pos;
	return left > 0 || from.pos < from.size ? ENCODER_AGAIN : ENCODER_DONE;
}

/* --- the pool --- */

/* Each library accepts a state that was never created. */
static void encoder_free(struct encoder *e)
{
	ZSTD_freeCCtx(e->zstd);
	isal_gzip_free(e->isal);
	deflateEnd(&e->gzip);
	free(e);
}

/* asan_move() would not work here, because zlib's state points back to `gzip`. */
static void push_idle(struct idle_encoders *idle, struct encoder *e)
{
	idle->all[idle->n++] = e;
	asan_poison(e, sizeof(*e));
	/* LeakSanitizer must follow these pointers. */
	asan_unpoison(&e->gzip.state, sizeof(void *));
	asan_unpoison(&e->isal, sizeof(void *));
	asan_unpoison(&e->zstd, sizeof(void *));
}

static struct encoder *pop_idle(struct idle_encoders *idle)
{
	struct encoder *e = idle->all[--idle->n];

	asan_unpoison(e, sizeof(*e));
	return e;
}

struct encoder_pool *encoder_pool_new(void)
{
	return calloc(1, sizeof(struct encoder_pool));
}

void encoder_pool_free(struct encoder_pool *pool)
{
	BUG_ON(pool->n_busy != 0);
	for (unsigned i = 0; i < LIBRARY_COUNT; i++)
		while (pool->idle[i].n > 0)
			encoder_free(pop_idle(&pool->idle[i]));
	free(pool);
}

unsigned encoder_pool_busy(const struct encoder_pool *pool)
{
	return pool->n_busy;
}

static enum library library_for(enum http_encoding encoding, unsigned level)
{
	if (encoding == HTTP_ENCODING_ZSTD)
		return LIBRARY_ZSTD;
	return level == ENCODER_DEFAULT_LEVEL && isal_gzip_is_built_in() ? LIBRARY_ISAL
									 : LIBRARY_ZLIB;
}

static bool start(struct encoder *e, unsigned level, uint64_t size_bytes)
{
	if (e->library == LIBRARY_ISAL)
		return isal_start(e);
	if (level == ENCODER_DEFAULT_LEVEL)
		level = FALLBACK_LEVEL;
	if (e->library == LIBRARY_ZSTD)
		return zstd_start(e, level, size_bytes);
	return gzip_start(e, MIN(level, Z_BEST_COMPRESSION));
}

struct encoder *encoder_take(
	struct encoder_pool *pool, enum http_encoding encoding, unsigned level, uint64_t size_bytes)
{
	enum library library = library_for(encoding, level);
	struct idle_encoders *idle = &pool->idle[library];
	struct encoder *e;

	e = idle->n > 0 ? pop_idle(idle) : calloc(1, sizeof(*e));
	if (!e)
		return NULL;
	e->library = library;
	if (!start(e, level, size_bytes)) {
		encoder_free(e);
		return NULL;
	}
	pool->n_busy++;
	return e;
}

void encoder_put(struct encoder_pool *pool, struct encoder *e)
{
	struct idle_encoders *idle = &pool->idle[e->library];

	pool->n_busy--;
	if (idle->n < IDLE_MAX)
		push_idle(idle, e);
	else
		encoder_free(e);
}

/* --- a stream --- */

uint8_t *encoder_input(struct encoder *e)
{
	return e->in;
}

void encoder_submit(struct encoder *e, size_t n, enum encoder_mode mode)
{
	e->n_in = n;
	e->n_read = 0;
	e->mode = mode;
}

enum encoder_result encoder_run(struct encoder *e, uint8_t *out, size_t room, size_t *ret_n)
{
	if (e->library == LIBRARY_ISAL)
		return isal_run(e, out, room, ret_n);
	return e->library == LIBRARY_ZSTD ? zstd_run(e, out, room, ret_n)
					  : gzip_run(e, out, room, ret_n);
}
