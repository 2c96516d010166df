/* A read-only view of bytes: pointer and length, never assumed to end with NUL. By value, owns
 * nothing; valid as long as the bytes it points at. */
#ifndef BASE_SPAN_H
#define BASE_SPAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct span {
	const uint8_t *p;
	size_t n;
};

/* Without optimization, GCC assumes that span_of() reads the bytes, and warns about a buffer that
 * is filled later. */
#if __GNUC__ >= 11 && !defined(__OPTIMIZE__)
static inline struct span span_of(const void *p, size_t n) __attribute__((access(none, 1)));
#endif

static inline struct span span_of(const void *p, size_t n)
{
	return (struct span){p, n};
}

static inline struct span span_str(const char *s)
{
	return (struct span){(const uint8_t *)s, strlen(s)};
}

/* Returns the end pointer. Avoids NULL + 0, which is undefined in C. */
static inline const uint8_t *span_end(struct span s)
{
	return s.n > 0 ? s.p + s.n : s.p;
}

static inline bool span_eq(struct span a, struct span b)
{
	return a.n == b.n && (a.n == 0 || memcmp(a.p, b.p, a.n) == 0);
}

/* Compares two strings, either of which may be NULL. */
static inline bool text_eq(const char *a, const char *b)
{
	return a && b ? strcmp(a, b) == 0 : a == b;
}

static inline bool text_starts(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static inline bool text_ends(const char *text, const char *suffix)
{
	size_t n = strlen(text), k = strlen(suffix);

	return n >= k && strcmp(text + n - k, suffix) == 0;
}

#endif
