#include "data/io/buffers.h"

#include "base/bug.h"

#include <stdbool.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

enum { PAGE = 4096, SLAB_BUFFERS = 32, SPARSE_CLASS = BUFFERS_CLASSES - 1 };

/* The size classes fit, in order: a partial ClientHello; a usual ClientHello; the unsent rest of a
 * read; the largest ClientHello; the body that an HTTP/2 client may send before it gets our
 * SETTINGS; the largest head with its added headers. */
static const size_t sizes[BUFFERS_CLASSES] = {1024, PAGE, 5 * PAGE, 9 * PAGE, 17 * PAGE,
	BUFFERS_LARGEST, [SPARSE_CLASS] = BUFFERS_SPARSE};

static unsigned class_of(size_t size)
{
	for (unsigned i = 0; i < SPARSE_CLASS; i++)
		if (size <= sizes[i])
			return i;
	BUG_ON(true);
	return 0;
}

size_t buffers_size(size_t size)
{
	return sizes[class_of(size)];
}

/* Returns the distance between the buffers of a slab. ASan's red zone keeps them page-aligned. */
static size_t stride_of(unsigned i)
{
	return sizes[i] + (ASAN_ENABLED ? MIN(sizes[i], (size_t)getpagesize()) : 0);
}

/* Grows the `slabs` and `free` arrays for one more slab. */
static bool grow_arrays(struct buffers_class *c)
{
	void **slabs = realloc(c->slabs, (c->n_slabs + 1) * sizeof(*slabs));
	void **stack;

	if (!slabs)
		return false;
	c->slabs = slabs;
	stack = realloc(c->free, (c->n_slabs + 1) * SLAB_BUFFERS * sizeof(*stack));
	if (!stack)
		return false;
	c->free = stack;
	return true;
}

static bool map_slab(struct buffers_class *c, size_t stride)
{
	char *slab;

	BUG_ON(c->n_free > 0);
	if (!grow_arrays(c))
		return false;
	slab = mmap(NULL, stride * SLAB_BUFFERS, PROT_READ | PROT_WRITE,
		MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (slab == MAP_FAILED)
		return false;
	/* A huge page would make the untouched and the trimmed pages resident. */
	madvise(slab, stride * SLAB_BUFFERS, MADV_NOHUGEPAGE);
	asan_poison(slab, stride * SLAB_BUFFERS);
	c->slabs[c->n_slabs++] = slab;
	for (unsigned i = 0; i < SLAB_BUFFERS; i++)
		c->free[i] = slab + i * stride;
	c->n_free = c->n_cold = SLAB_BUFFERS;
	return true;
}

static void unmap_slab(void *slab, size_t stride)
{
	asan_unpoison(slab, stride * SLAB_BUFFERS);
	munmap(slab, stride * SLAB_BUFFERS);
}

static inline void *take(struct buffers *b, unsigned i)
{
	struct buffers_class *c = &b->classes[i];

	if (c->n_free == 0 && !map_slab(c, stride_of(i)))
		return NULL;
	c->n_free--;
	c->n_cold = MIN(c->n_cold, c->n_free);
	c->n_idle = MIN(c->n_idle, c->n_free);
	asan_unpoison(c->free[c->n_free], sizes[i]);
	return c->free[c->n_free];
}

static inline void put(struct buffers *b, unsigned i, void *buffer)
{
	struct buffers_class *c = &b->classes[i];

	if (!asan_quarantine_hold(&c->quarantine, &buffer, sizes[i]))
		c->free[c->n_free++] = buffer;
}

void *buffers_get(struct buffers *b, size_t size, size_t *ret_size)
{
	unsigned i = class_of(size);

	*ret_size = sizes[i];
	return take(b, i);
}

void *buffers_get_sparse(struct buffers *b)
{
	return take(b, SPARSE_CLASS);
}

void buffers_put_sparse(struct buffers *b, void *buffer)
{
	put(b, SPARSE_CLASS, buffer);
}

void buffers_put(struct buffers *b, void *buffer, size_t size)
{
	put(b, class_of(size), buffer);
}

/* Releases the pages of idle buffers. The bottom of the stack has been unused longest. */
static void trim_class(struct buffers_class *c, size_t size)
{
	for (; c->n_cold < c->n_idle; c->n_cold++)
		if (size % (size_t)getpagesize() == 0)
			madvise(c->free[c->n_cold], size, MADV_DONTNEED);
	c->n_idle = c->n_free;
}

void buffers_trim(struct buffers *b)
{
	for (unsigned i = 0; i < BUFFERS_CLASSES; i++)
		trim_class(&b->classes[i], sizes[i]);
}

void buffers_release(struct buffers *b)
{
	for (unsigned i = 0; i < BUFFERS_CLASSES; i++) {
		struct buffers_class *c = &b->classes[i];

		BUG_ON(c->n_free + asan_quarantine_count(&c->quarantine) !=
			c->n_slabs * SLAB_BUFFERS);
		while (c->n_slabs > 0)
			unmap_slab(c->slabs[--c->n_slabs], stride_of(i));
		free(c->slabs);
		free(c->free);
	}
	*b = (struct buffers){0};
}
