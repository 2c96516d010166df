/* A pool of buffers in a few size classes, so that connections need no malloc in the steady
 * state. Buffers are mapped separately, which lets their pages be returned after a burst. */
#ifndef DATA_IO_BUFFERS_H
#define DATA_IO_BUFFERS_H

#include "base/asan.h"

#include <stdbool.h>
#include <stddef.h>

enum { BUFFERS_CLASSES = 7, BUFFERS_LARGEST = 24 * 4096, BUFFERS_SPARSE = 7 * 4096 };

struct buffers_class {
	void **free; /* a stack, most recently used on top */
	unsigned n_free;
	/* Bottom entries that keep no page resident. If the buffers share pages, these entries are
	 * sorted by address, and a page is released once all its buffers are among them. */
	unsigned n_cold;
	unsigned n_idle; /* entries unused since the last trim */
	void **slabs;
	unsigned n_slabs;
	struct asan_quarantine quarantine;
};

struct buffers {
	struct buffers_class classes[BUFFERS_CLASSES]; /* starts zeroed */
};

/* Returns an uninitialised buffer of at least `size` bytes, or NULL if out of memory. `size`
 * must not exceed BUFFERS_LARGEST. Pass *ret_size to buffers_put(). */
void *buffers_get(struct buffers *b, size_t size, size_t *ret_size);
void buffers_put(struct buffers *b, void *buffer, size_t size);

/* Gets and returns BUFFERS_SPARSE bytes for an object that rarely uses more than its first pages.
 * These buffers never carry data, so their other pages stay untouched and cost no memory.
 * Each starts on a page boundary and shares no page, so its owner may discard it with madvise(). */
void *buffers_get_sparse(struct buffers *b);
void buffers_put_sparse(struct buffers *b, void *buffer);

/* Returns the size that buffers_get() would allocate. */
size_t buffers_size(size_t size);

/* Returns to the system the pages that were unused since the previous call. Less than 2 MB stay,
 * so that a page load after a pause takes no page faults. */
void buffers_trim(struct buffers *b);

/* Returns the pages of all free buffers, for when memory is short. */
void buffers_trim_all(struct buffers *b);

/* Tests whether further calls of buffers_trim() would return pages. */
bool buffers_are_warm(const struct buffers *b);

/* Unmaps the pool. Every buffer must have been returned. */
void buffers_release(struct buffers *b);

#endif
