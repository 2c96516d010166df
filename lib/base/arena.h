/* An arena holds allocations that are freed together. Only one thread may allocate at a time.
 * Allocation never returns NULL: running out of memory aborts the process, except in arena_try(). */
#ifndef BASE_ARENA_H
#define BASE_ARENA_H

#include <stdbool.h>
#include <stddef.h>

struct arena;

struct arena *arena_new(void);
struct arena *arena_try_new(void); /* returns NULL when out of memory */
void arena_free(struct arena *a);  /* NULL is allowed */

/* Calls fn(arg). If `a` runs out of memory meanwhile, abandons the call and returns false, so fn must
 * keep every other resource where the caller can release it. Calls may nest. After a failure, an
 * arena whose own arena_try() was abandoned may only be freed. */
bool arena_try(struct arena *a, void (*fn)(void *), void *arg);

/* Does the same for two arenas. */
bool arena_try_both(struct arena *a, struct arena *b, void (*fn)(void *), void *arg);

/* Returns zeroed memory aligned for any type. n = 0 gives a valid pointer. */
void *arena_alloc(struct arena *a, size_t n);
void *arena_array(struct arena *a, size_t count, size_t size);
char *arena_strdup(struct arena *a, const char *s);
char *arena_printf(struct arena *a, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

#endif
