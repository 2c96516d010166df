/* Shows pooled memory to AddressSanitizer (ASan), which by itself only knows malloc() and free().
 * Without ASan, everything here compiles to nothing. Thread: the owner of the memory. */
#ifndef BASE_ASAN_H
#define BASE_ASAN_H

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#if defined(__SANITIZE_ADDRESS__)
#define ASAN_ENABLED 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define ASAN_ENABLED 1
#endif
#endif
#ifndef ASAN_ENABLED
#define ASAN_ENABLED 0
#endif

/* ASan reports every access to poisoned bytes. Objects must be aligned to 8 bytes. Unpoison memory
 * before munmap(); free() does not need that. LeakSanitizer ignores pointers in poisoned memory. */
#if ASAN_ENABLED
#include <sanitizer/asan_interface.h>
#define asan_poison(p, size) __asan_poison_memory_region(p, size)
#define asan_unpoison(p, size) __asan_unpoison_memory_region(p, size)
#define asan_is_poisoned(p) __asan_address_is_poisoned(p)
#else
#define asan_poison(p, size) ((void)(p), (void)(size))
#define asan_unpoison(p, size) ((void)(p), (void)(size))
#define asan_is_poisoned(p) ((void)(p), false)
#endif

enum {
	ASAN_RED_ZONE = ASAN_ENABLED ? 32 : 0, /* poisoned bytes to leave between two objects */
	ASAN_QUARANTINE = 32,
};

/* Delays the reuse of a pool's objects, because reuse makes a stale pointer valid again. Starts
 * zeroed. */
struct asan_quarantine {
#if ASAN_ENABLED
	void *held[ASAN_QUARANTINE];
	unsigned next, n_held;
#endif
};

/* Poisons and holds the freed object *p. If the quarantine was full, replaces *p with its oldest
 * object, which the pool may reuse, and returns false. Without ASan, only returns false. */
static inline bool asan_quarantine_hold(struct asan_quarantine *q, void **p, size_t size)
{
#if ASAN_ENABLED
	void *oldest = q->held[q->next];

	*(volatile char *)*p = 0; /* reports a double free */
	asan_poison(*p, size);
	q->held[q->next] = *p;
	q->next = (q->next + 1) % ASAN_QUARANTINE;
	q->n_held += !oldest;
	*p = oldest;
	return !oldest;
#else
	(void)q, (void)p, (void)size;
	return false;
#endif
}

/* Returns the number of objects in the quarantine. */
#if ASAN_ENABLED
#define asan_quarantine_count(q) ((q)->n_held)
#else
#define asan_quarantine_count(q) 0U
#endif

/* Moves an object from malloc() to a new address, so that ASan reports stale pointers to it. Returns
 * `p` without ASan, or if out of memory. */
static inline void *asan_move(void *p, size_t size)
{
	void *moved = ASAN_ENABLED ? malloc(size) : NULL;

	if (!moved)
		return p;
	memcpy(moved, p, size);
	free(p);
	return moved;
}

#endif
