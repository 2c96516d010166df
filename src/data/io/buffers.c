#include "data/io/buffers.h"

#include "base/bug.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

enum { UNIT = 4096, SLAB_BUFFERS = 32, SPARSE_CLASS = BUFFERS_CLASSES - 1 };

/* The size classes fit, in order: a partial ClientHello; a usual ClientHello; the unsent rest of a
 * read; the largest ClientHello; the body that an HTTP/2 client may send before it gets our
 * SETTINGS; the largest head with its added headers. */
static const size_t sizes[BUFFERS_CLASSES] = {1024, UNIT, 5 * UNIT, 9 * UNIT, 17 * UNIT,
	BUFFERS_LARGEST, [SPARSE_CLASS] = BUFFERS_SPARSE};

/* The free buffers of each class that keep their pages. A page load with 30 files needs about these. */
static const unsigned kept[BUFFERS_CLASSES] = {32, 32, 33, 7, [SPARSE_CLASS] = 31};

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

/* Returns the distance between the buffers of a slab, which includes ASan's red zone. */
static size_t stride_of(unsigned i)
{
	size_t page = (size_t)getpagesize();
	size_t stride = sizes[i] + (ASAN_ENABLED ? MIN(sizes[i], page) : 0);

	return i == SPARSE_CLASS ? roundup(stride, page) : stride;
}

/* Returns the number of buffers in a slab. They fill whole pages. */
static unsigned slab_buffers(size_t stride)
{
	return (unsigned)MAX(SLAB_BUFFERS, (size_t)getpagesize() / stride);
}

/* Grows the `slabs` and `free` arrays for one more slab of `n` buffers. */
static bool grow_arrays(struct buffers_class *c, size_t n)
{
	void **slabs = realloc(c->slabs, (c->n_slabs + 1) * sizeof(*slabs));
	void **stack;

	if (!slabs)
		return false;
	c->slabs = slabs;
	stack = realloc(c->free, (c->n_slabs + 1) * n * sizeof(*stack));
	if (!stack)
		return false;
	c->free = stack;
	return true;
}

static bool map_slab(struct buffers_class *c, size_t stride)
{
	unsigned n = slab_buffers(stride);
	char *slab;

	BUG_ON(c->n_free > 0);
	if (!grow_arrays(c, n))
		return false;
	slab = mmap(NULL, stride * n, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (slab == MAP_FAILED)
		return false;
	/* A huge page would make the untouched and the trimmed pages resident. */
	madvise(slab, stride * n, MADV_NOHUGEPAGE);
	asan_poison(slab, stride * n);
	c->slabs[c->n_slabs++] = slab;
	for (unsigned i = 0; i < n; i++)
		c->free[i] = slab + i * stride;
	c->n_free = c->n_cold = n;
	return true;
}

static void unmap_slab(void *slab, size_t stride)
{
	size_t bytes = stride * slab_buffers(stride);

	asan_unpoison(slab, bytes);
	munmap(slab, bytes);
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

static int compare_addresses(const void *a, const void *b)
{
	uintptr_t x = (uintptr_t) * (void *const *)a, y = (uintptr_t) * (void *const *)b;

	return (x > y) - (x < y);
}

/* Merges `n` sorted buffers into the cold entries, which stay sorted. */
static void add_cold(struct buffers_class *c, void *const *idle, unsigned n)
{
	unsigned old = c->n_cold;

	c->n_cold += n;
	for (unsigned at = c->n_cold; n > 0;)
		if (old > 0 && compare_addresses(&c->free[old - 1], &idle[n - 1]) > 0)
			c->free[--at] = c->free[--old];
		else
			c->free[--at] = idle[--n];
}

/* Tests whether the `n` entries after the cold entry `i` are cold, and follow it without a gap. */
static bool is_cold_run(const struct buffers_class *c, size_t i, size_t n, size_t stride)
{
	return i + n < c->n_cold && (uintptr_t)c->free[i + n] - (uintptr_t)c->free[i] == n * stride;
}

/* Releases the pages of `n` adjacent cold buffers, which start at `first`. Keeps the first or last
 * page if a buffer that is not cold shares it. */
static void release_run(const struct buffers_class *c, void *const *first, size_t n, size_t stride)
{
	void **entry = bsearch(first, c->free, c->n_cold, sizeof(*first), compare_addresses);
	size_t page = (size_t)getpagesize(), i = (size_t)(entry - c->free);
	char *start = *first, *end = start + n * stride;
	size_t before = (uintptr_t)start % page, after = -(uintptr_t)end % page;
	size_t n_before = howmany(before, stride);

	start -= before;
	end += after;
	if (n_before > i || !is_cold_run(c, i - n_before, n_before, stride))
		start += page;
	if (!is_cold_run(c, i + n - 1, howmany(after, stride), stride))
		end -= page;
	if (start < end)
		madvise(start, (size_t)(end - start), MADV_DONTNEED);
}

/* Makes the idle entries of a class whose buffers share pages cold. Does nothing if out of memory. */
static void trim_shared_pages(struct buffers_class *c, size_t stride)
{
	unsigned n = c->n_idle - c->n_cold;
	void **idle = malloc(n * sizeof(*idle));

	if (!idle)
		return;
	memcpy(idle, c->free + c->n_cold, n * sizeof(*idle));
	qsort(idle, n, sizeof(*idle), compare_addresses);
	add_cold(c, idle, n);
	for (unsigned first = 0, i = 1; i <= n; i++)
		if (i == n || idle[i] != (char *)idle[i - 1] + stride) {
			release_run(c, &idle[first], i - first, stride);
			first = i;
		}
	free(idle);
}

/* Releases the pages of idle buffers, except for `n_kept`. The bottom of the stack has been unused
 * longest. */
static void trim_class(struct buffers_class *c, size_t stride, unsigned n_kept)
{
	c->n_idle = MIN(c->n_idle, c->n_free - MIN(c->n_free, n_kept));
	if (stride % (size_t)getpagesize() == 0)
		for (; c->n_cold < c->n_idle; c->n_cold++)
			madvise(c->free[c->n_cold], stride, MADV_DONTNEED);
	else if (c->n_cold < c->n_idle)
		trim_shared_pages(c, stride);
	c->n_idle = c->n_free;
}

void buffers_trim(struct buffers *b)
{
	for (unsigned i = 0; i < BUFFERS_CLASSES; i++)
		trim_class(&b->classes[i], stride_of(i), kept[i]);
}

void buffers_trim_all(struct buffers *b)
{
	for (unsigned i = 0; i < BUFFERS_CLASSES; i++) {
		b->classes[i].n_idle = b->classes[i].n_free;
		trim_class(&b->classes[i], stride_of(i), 0);
	}
}

bool buffers_are_warm(const struct buffers *b)
{
	for (unsigned i = 0; i < BUFFERS_CLASSES; i++)
		if (b->classes[i].n_cold + kept[i] < b->classes[i].n_free)
			return true;
	return false;
}

void buffers_release(struct buffers *b)
{
	for (unsigned i = 0; i < BUFFERS_CLASSES; i++) {
		struct buffers_class *c = &b->classes[i];

		BUG_ON(c->n_free + asan_quarantine_count(&c->quarantine) !=
			c->n_slabs * slab_buffers(stride_of(i)));
		while (c->n_slabs > 0)
			unmap_slab(c->slabs[--c->n_slabs], stride_of(i));
		free(c->slabs);
		free(c->free);
	}
	*b = (struct buffers){0};
}
