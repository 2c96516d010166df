#include "base/arena.h"

#include "base/asan.h"
#include "base/bug.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

enum { ARENA_BLOCK_BYTES = 16384 };

struct block {
	struct block *next;
	size_t used, size;
	max_align_t data[];
};

struct arena {
	struct block *blocks;
	jmp_buf *on_failure; /* set by the innermost arena_try(), or NULL */
};

struct arena *arena_try_new(void)
{
	return calloc(1, sizeof(struct arena));
}

struct arena *arena_new(void)
{
	struct arena *a = arena_try_new();

	BUG_ON(!a);
	return a;
}

bool arena_try(struct arena *a, void (*fn)(void *), void *arg)
{
	jmp_buf *outer = a->on_failure;
	jmp_buf failure;

	if (setjmp(failure) != 0) {
		a->on_failure = outer;
		return false;
	}
	a->on_failure = &failure;
	fn(arg);
	a->on_failure = outer;
	return true;
}

struct inner_try {
	struct arena *arena;
	void (*fn)(void *);
	void *arg;
	bool has_finished;
};

static void try_inner(void *arg)
{
	struct inner_try *t = arg;

	t->has_finished = arena_try(t->arena, t->fn, t->arg);
}

bool arena_try_both(struct arena *a, struct arena *b, void (*fn)(void *), void *arg)
{
	struct inner_try t = {b, fn, arg, false};

	return arena_try(a, try_inner, &t) && t.has_finished;
}

void arena_free(struct arena *a)
{
	if (!a)
		return;
	for (struct block *b = a->blocks, *next; b; b = next) {
		next = b->next;
		free(b);
	}
	free(a);
}

static struct block *block_for(struct arena *a, size_t n)
{
	struct block *b = a->blocks;
	size_t size = n > ARENA_BLOCK_BYTES ? n : ARENA_BLOCK_BYTES;

	if (b && b->size - b->used >= n)
		return b;
	b = calloc(1, sizeof(*b) + size);
	if (!b && a->on_failure)
		longjmp(*a->on_failure, 1);
	BUG_ON(!b);
	asan_poison(b->data, size);
	b->size = size;
	b->next = a->blocks;
	a->blocks = b;
	return b;
}

void *arena_alloc(struct arena *a, size_t n)
{
	size_t align = sizeof(max_align_t), padded;
	struct block *b;
	void *p;

	BUG_ON(n > SIZE_MAX / 2);
	padded = (n + ASAN_RED_ZONE + align - 1) / align * align;
	b = block_for(a, padded);
	p = (char *)b->data + b->used;
	b->used += padded;
	asan_unpoison(p, n);
	return p;
}

void *arena_array(struct arena *a, size_t count, size_t size)
{
	size_t n;

	BUG_ON(__builtin_mul_overflow(count, size, &n));
	return arena_alloc(a, n);
}

char *arena_strdup(struct arena *a, const char *s)
{
	size_t n = strlen(s) + 1;

	return memcpy(arena_alloc(a, n), s, n);
}

char *arena_printf(struct arena *a, const char *fmt, ...)
{
	va_list ap, again;
	char *s;
	int n;

	va_start(ap, fmt);
	va_copy(again, ap);
	n = vsnprintf(NULL, 0, fmt, ap);
	BUG_ON(n < 0);
	s = arena_alloc(a, (size_t)n + 1);
	vsnprintf(s, (size_t)n + 1, fmt, again);
	va_end(again);
	va_end(ap);
	return s;
}
