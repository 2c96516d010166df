#include "config-build.h"

#include "data/proxy/unread/body.h"

#include <string.h>

enum { ESCAPE_MAX = 6 }; /* as in "&quot;" and "\u0022" */

_Static_assert(UNREAD_BODY_TAIL *ESCAPE_MAX < 64, "each distance has a bit in ends_with_tail()");

static bool is_plain(uint8_t c)
{
	return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}

/* Tests for a byte that HTML, JSON or a string literal may escape. */
static bool is_special(uint8_t c)
{
	return c < ' ' || c > '~' || strchr("\"&'/<>\\", c);
}

/* A server skips white space before a request line. */
static struct span skip_blanks(struct span bytes)
{
	while (bytes.n > 0 && bytes.p[0] <= ' ')
		bytes = span_of(bytes.p + 1, bytes.n - 1);
	return bytes;
}

void unread_body_add(struct unread_body *b, struct span bytes)
{
	b->has_bytes |= bytes.n > 0;
	if (b->has_line)
		return;
	if (b->n_tail == 0)
		bytes = skip_blanks(bytes);
	if (bytes.n > 0 && memchr(bytes.p, '\n', bytes.n)) {
		b->has_line = true;
		b->n_tail = 0;
		return;
	}
	for (size_t i = bytes.n > UNREAD_BODY_TAIL ? bytes.n - UNREAD_BODY_TAIL : 0; i < bytes.n;
		i++) {
		if (b->n_tail == UNREAD_BODY_TAIL)
			memmove(b->tail, b->tail + 1, --b->n_tail);
		b->tail[b->n_tail++] = bytes.p[i];
	}
}

/* Tests whether the n bytes at `at` can stand for the byte c. */
static bool stands_for(const uint8_t *at, size_t n, uint8_t c)
{
	if (n == 1)
		return *at == c;
	if (*at == '%')
		return n == strlen("%22") && !is_plain(c);
	return (*at == '\\' || *at == '&') && is_special(c);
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
