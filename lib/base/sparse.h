/*
 * Allocates large, mostly unused tables that take memory only as their pages are written. calloc()
 * does that only from 128 KiB on; below that it often writes the zeros itself.
 */
#ifndef BASE_SPARSE_H
#define BASE_SPARSE_H

#include <stddef.h>

/* Returns a zeroed, page-aligned array, or NULL if out of memory. Release it with free(). */
void *sparse_new(size_t n, size_t size);

/* Frees `bytes` from any of malloc's functions, and returns their whole pages to the system. free() alone can keep
 * megabytes for each thread, even after malloc_trim(). Accepts NULL with a size of 0. */
void sparse_free(void *p, size_t bytes);

#endif
