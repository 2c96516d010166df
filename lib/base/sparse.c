#include "base/sparse.h"

#include "base/asan.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

void *sparse_new(size_t n, size_t size)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE), bytes;
	void *p;

	if (__builtin_mul_overflow(n, size, &bytes) || bytes > SIZE_MAX - page)
		return NULL;
	bytes = (bytes + page - 1) / page * page;
	p = aligned_alloc(page, bytes);
	/* Pages released with MADV_DONTNEED read as zeros. */
	if (p && madvise(p, bytes, MADV_DONTNEED) < 0)
		memset(p, 0, bytes);
	if (p)
		asan_poison((char *)p + n * size, bytes - n * size);
	return p;
}

void sparse_free(void *p, size_t bytes)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE), skipped = -(uintptr_t)p % page;

	if (bytes >= skipped + page)
		madvise((char *)p + skipped, (bytes - skipped) / page * page, MADV_DONTNEED);
	free(p);
}
