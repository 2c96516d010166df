#include "config-build.h"

#include "data/middleware/compress/isal_gzip.h"

#include <stdlib.h>

#ifdef HAVE_ISAL

#include <isa-l/igzip_lib.h>

/* Level 0 has fixed Huffman codes, which can make JSON half as large again. Level 2 saves 1% of the
 * bytes, but clears a hash table four times as large. A larger buffer saves 0.2%. */
enum { LEVEL = 1, LEVEL_BUFFER_BYTES = ISAL_DEF_LVL1_SMALL };

struct isal_gzip {
	struct isal_zstream stream;
	_Alignas(max_align_t) uint8_t level_buffer[LEVEL_BUFFER_BYTES];
};

bool isal_gzip_is_built_in(void)
{
	return true;
}

struct isal_gzip *isal_gzip_new(void)
{
	return calloc(1, sizeof(struct isal_gzip));
}

/* isal_deflate_reset() is not enough: ISA-L clears the header from gzip_flag once it has written it. */
void isal_gzip_start(struct isal_gzip *g)
{
	struct isal_zstream *z = &g->stream;

	isal_deflate_init(z);
	z->gzip_flag = IGZIP_GZIP;
	z->level = LEVEL;
	z->level_buf = g->level_buffer;
	z->level_buf_size = sizeof(g->level_buffer);
}

static bool compress_some(struct isal_zstream *z, enum encoder_mode mode)
{
	z->flush = mode == ENCODER_FLUSH ? SYNC_FLUSH : NO_FLUSH;
	z->end_of_stream = mode == ENCODER_FINISH;
	return isal_deflate(z) == COMP_OK;
}

/* After a short first input, ISA-L buffers up to 32 KiB before it starts. If the stream ends there, it
 * sizes the hash table for the last input alone, and may find no matches. A flush avoids that. */
static bool must_flush_to_finish(const struct isal_zstream *z)
{
	return !z->end_of_stream && z->internal_state.has_hist == IGZIP_NO_HIST &&
	       z->total_in > z->avail_in;
}

static bool is_done(const struct isal_zstream *z, enum encoder_mode mode)
{
	if (mode == ENCODER_FINISH)
		return z->internal_state.state == ZSTATE_END;
	return z->avail_in == 0 && z->avail_out > 0;
}

enum encoder_result isal_gzip_run(struct isal_gzip *g, struct span *in, enum encoder_mode mode,
	uint8_t *out, size_t room, size_t *ret_n)
{
	struct isal_zstream *z = &g->stream;

	z->next_in = (uint8_t *)(uintptr_t)in->p;
	z->avail_in = (uint32_t)in->n;
	z->next_out = out;
	z->avail_out = (uint32_t)room;
	if (mode == ENCODER_FINISH && must_flush_to_finish(z) && !compress_some(z, ENCODER_FLUSH))
		return ENCODER_FAILED;
	if (!compress_some(z, mode))
		return ENCODER_FAILED;
	*in = span_of(z->next_in, z->avail_in);
	*ret_n = room - z->avail_out;
	return is_done(z, mode) ? ENCODER_DONE : ENCODER_AGAIN;
}

#else

bool isal_gzip_is_built_in(void)
{
	return false;
}

struct isal_gzip *isal_gzip_new(void)
{
	return NULL;
}

void isal_gzip_start(struct isal_gzip *g)
{
	(void)g;
}

enum encoder_result isal_gzip_run(struct isal_gzip *g, struct span *in, enum encoder_mode mode,
	uint8_t *out, size_t room, size_t *ret_n)
{
	(void)g, (void)in, (void)mode, (void)out, (void)room, (void)ret_n;
	return ENCODER_FAILED;
}

#endif

void isal_gzip_free(struct isal_gzip *g)
{
	free(g);
}
