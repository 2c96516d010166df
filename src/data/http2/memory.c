#include "data/http2/memory.h"

#include "base/asan.h"

#include <stdalign.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

enum {
	TABLES_BYTES = 10 << 10, /* the part of the block before the frame buffer */
	TAIL_BYTES = BUFFERS_SPARSE - TABLES_BYTES,
	ALIGNMENT = alignof(max_align_t),
};

struct __attribute__((packed)) http2_word {
	uint64_t value;
	uint16_t offset;
};

static bool is_in_block(const struct http2_memory *m, const void *p)
{
	return (uintptr_t)p - (uintptr_t)m->block < BUFFERS_SPARSE;
}

/* Allocates in the block while the session is being created, and returns NULL for other requests.
 * The first large request should be the frame buffer. It gets the tail, which is not zeroed. */
static void *place(struct http2_memory *m, size_t size)
{
	uint8_t *p = m->block + m->used;

	if (m->is_sealed)
		return NULL;
	if (size > TABLES_BYTES && size <= TAIL_BYTES && !m->has_tail) {
		m->has_tail = true;
		return m->block + TABLES_BYTES;
	}
	if (size == 0 || size > TABLES_BYTES - m->used)
		return NULL;
	m->used += (size + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
	return memset(p, 0, (size_t)(m->block + m->used - p));
}

static void *on_malloc(size_t size, void *user)
{
	void *p = place(user, size);

	return p ? p : malloc(size);
}

static void *on_calloc(size_t n, size_t size, void *user)
{
	void *p = n > 0 && size <= TABLES_BYTES / n ? place(user, n * size) : NULL;

	return p ? p : calloc(n, size);
}

static void *on_realloc(void *old, size_t size, void *user)
{
	struct http2_memory *m = user;
	size_t left = (uintptr_t)m->block + BUFFERS_SPARSE - (uintptr_t)old;
	void *p;

	if (!old)
		return on_malloc(size, m);
	if (!is_in_block(m, old))
		return realloc(old, size);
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
	*ret = (nghttp2_mem){m, on_malloc, on_free, on_calloc, on_realloc};
	return m->block != NULL;
}

/* Counts the nonzero words before the frame buffer, and stores them unless `ret` is NULL. */
static size_t find_words(const struct http2_memory *m, struct http2_word *ret)
{
	uint64_t value;
	size_t n = 0;

	for (size_t at = 0; at < m->used; at += sizeof(value)) {
		memcpy(&value, m->block + at, sizeof(value));
		if (value != 0 && ret)
			ret[n] = (struct http2_word){value, (uint16_t)at};
		n += value != 0;
	}
	return n;
}

void http2_memory_pack(struct http2_memory *m)
{
	if (m->packed || !m->has_frames_in_tail)
		return;
	m->packed = malloc((find_words(m, NULL) + 1) * sizeof(*m->packed));
	if (!m->packed)
		return;
	m->n_packed = find_words(m, m->packed);
	madvise(m->block, BUFFERS_SPARSE, MADV_DONTNEED);
	asan_poison(m->block, BUFFERS_SPARSE);
}

void http2_memory_note_frame(struct http2_memory *m, const uint8_t *frame)
{
	m->has_frames_in_tail |= is_in_block(m, frame) && frame >= m->block + TABLES_BYTES;
}

void http2_memory_unpack(struct http2_memory *m)
{
	if (!m->packed)
		return;
	asan_unpoison(m->block, BUFFERS_SPARSE);
	for (const struct http2_word *w = m->packed; w < m->packed + m->n_packed; w++) {
		uint64_t value = w->value;

		memcpy(m->block + w->offset, &value, sizeof(value));
	}
	free(m->packed);
	m->packed = NULL;
}

void http2_memory_release(struct http2_memory *m, struct buffers *pool)
{
	if (m->block)
		buffers_put_sparse(pool, m->block);
	m->block = NULL;
}
