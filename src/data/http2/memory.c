#include "data/http2/memory.h"

#include <stdalign.h>
#include <stdlib.h>
#include <string.h>

enum { FRAME_BUFFER_MIN = 16384, ALIGNMENT = alignof(max_align_t) };

static bool is_in_block(const struct http2_memory *m, const void *p)
{
	return (uintptr_t)p - (uintptr_t)m->block < BUFFERS_SPARSE;
}

/* Allocates the session object (nghttp2's first allocation) and the frame buffer (its first large
 * one) in the block. Returns NULL for other allocations. If nghttp2 allocates in another order,
 * only the memory saving is lost. */
static void *place(struct http2_memory *m, size_t size)
{
	uint8_t *p = m->block + m->used;

	if (m->is_full || (m->used > 0 && size < FRAME_BUFFER_MIN) || size == 0 ||
		size > BUFFERS_SPARSE - m->used)
		return NULL;
	m->is_full = size >= FRAME_BUFFER_MIN;
	m->used += (size + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
	return p;
}

static void *on_malloc(size_t size, void *user)
{
	void *p = place(user, size);

	return p ? p : malloc(size);
}

static void *on_calloc(size_t n, size_t size, void *user)
{
	void *p = n == 1 ? place(user, size) : NULL;

	return p ? memset(p, 0, size) : calloc(n, size);
}

static void *on_realloc(void *old, size_t size, void *user)
{
	struct http2_memory *m = user;
	size_t left;
	void *p;

	if (!old)
		return on_malloc(size, m);
	if (!is_in_block(m, old))
		return realloc(old, size);
	left = (size_t)(m->block + m->used - (uint8_t *)old);
	p = malloc(size);
	return p ? memcpy(p, old, size < left ? size : left) : NULL;
}

static void on_free(void *p, void *user)
{
	if (!is_in_block(user, p))
		free(p);
}

bool http2_memory_init(struct http2_memory *m, struct buffers *pool, nghttp2_mem *ret)
{
	*m = (struct http2_memory){.block = buffers_get_sparse(pool)};
	*ret = (nghttp2_mem){
		.mem_user_data = m,
		.malloc = on_malloc,
		.free = on_free,
		.calloc = on_calloc,
		.realloc = on_realloc,
	};
	return m->block != NULL;
}

void http2_memory_release(struct http2_memory *m, struct buffers *pool)
{
	if (m->block)
		buffers_put_sparse(pool, m->block);
	m->block = NULL;
}
