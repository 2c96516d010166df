/*
 * A lock-free, single-producer, single-consumer ring of variable-length records. A full ring drops
 * the record and counts it. Records are contiguous, so the reader needs no copy.
 *
 *         reader: while ((p = ring_peek(r, &n))) { … use p[0 … n-1] …; ring_release(r); }
 */
#ifndef RING_RING_H
#define RING_RING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct ring;

/* Creates a ring. The size is a power of two, at least 64. Returns NULL if out of memory. */
struct ring *ring_new(size_t size_bytes);
void ring_free(struct ring *r); /* NULL is allowed; both threads must have finished */

/* Appends a record, or counts a drop if the ring is full or n > size / 2 - 8. Writer only. */
bool ring_put(struct ring *r, const void *record, size_t n);

/* Returns the oldest record, valid until ring_release(), or NULL if empty. Reader only. */
const void *ring_peek(struct ring *r, size_t *ret_n);
void ring_release(struct ring *r);

/* Returns the number of records dropped so far. Any thread. */
uint64_t ring_dropped(const struct ring *r);

#endif
