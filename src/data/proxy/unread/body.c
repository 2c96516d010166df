#include "config-build.h"

#include "data/proxy/unread/body.h"

#include <string.h>

enum { ESCAPE_MAX = 6 }; /* as in "&quot;" and "\u0022" */

_Static_assert(UNREAD_BODY_TAIL *ESCAPE_MAX < 64, "each distance has a bit in ends_with_tail()");

static bool is_capital(uint8_t c)
{
	return c >= 'A' && c <= 'Z';
}

static bool is_plain(uint8_t c)
{
	return is_capital(c) || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}

/* Python also splits a request line at some control characters, and at the white space of Latin-1. */
static bool is_blank(uint8_t c)
{
	return c <= ' ' || c == 0x85 || c == 0xa0;
}

static enum unread_body_start next_start(enum unread_body_start start, uint8_t c)
{
	if (is_capital(c))
		return UNREAD_BODY_METHOD;
	if (!is_blank(c))
		return UNREAD_BODY_OTHER;
	return start == UNREAD_BODY_METHOD ? UNREAD_BODY_REQUEST : UNREAD_BODY_BLANK;
}

void unread_body_add(struct unread_body *b, struct span bytes)
{
	b->has_bytes |= bytes.n > 0;
	for (size_t i = 0; i < bytes.n && b->start < UNREAD_BODY_REQUEST; i++)
		b->start = (uint8_t)next_start(b->start, bytes.p[i]);
	for (size_t i = bytes.n > UNREAD_BODY_TAIL ? bytes.n - UNREAD_BODY_TAIL : 0; i < bytes.n;
		i++) {
		if (b->n_tail == UNREAD_BODY_TAIL)
			memmove(b->tail, b->tail + 1, --b->n_tail);
		b->tail[b->n_tail++] = bytes.p[i];
		if (bytes.p[i] == '\n')
			b->n_tail = 0;
	}
}

/* Tests whether the n bytes at `at` can stand for the byte c. */
static bool stands_for(const uint8_t *at, size_t n, uint8_t c)
{
	if (n == 1)
		return *at == c;
	return !is_plain(c) && (*at == '\\' || *at == '&' || *at == '%');
}

/* Compares backwards. A bit in `matched` is a distance from the end of the text that the bytes so far can have. */
static bool ends_with_tail(const struct unread_body *b, struct span text)
{
	uint64_t matched = 1;

	for (size_t i = b->n_tail; i-- > 0 && matched;) {
		uint64_t next = 0;

		for (; matched; matched &= matched - 1) {
			size_t from = (size_t)__builtin_ctzll(matched);

			for (size_t n = 1; n <= ESCAPE_MAX && from + n <= text.n; n++)
				if (stands_for(span_end(text) - from - n, n, b->tail[i]))
					next |= UINT64_C(1) << (from + n);
		}
		matched = next;
	}
	return matched != 0;
}

const uint8_t *unread_body_find(const struct unread_body *b, struct span method, struct span text)
{
	for (const uint8_t *at = text.p;
		b->n_tail > 0 && at < span_end(text) &&
		(at = memmem(at, (size_t)(span_end(text) - at), method.p, method.n));
		at++)
		if (ends_with_tail(b, span_of(text.p, (size_t)(at - text.p))))
			return at;
	return NULL;
}
