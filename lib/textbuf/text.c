#include "textbuf/textbuf.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

enum { BLOCK = TEXTBUF_ESCAPE_SPARE };

void textbuf_release(struct textbuf *e)
{
	free(e->buf);
	*e = (struct textbuf){0};
}

void textbuf_clear(struct textbuf *e)
{
	e->len = 0;
	e->failed = false;
}

bool textbuf_reserve(struct textbuf *e, size_t n)
{
	size_t room = e->_room > 0 ? e->_room : 512;
	char *buf;

	if (e->failed)
		return false;
	if (e->_room - e->len >= n)
		return true;
	while (room - e->len < n && room <= SIZE_MAX / 4)
		room *= 2;
	buf = room - e->len >= n ? realloc(e->buf, room) : NULL;
	if (!buf) {
		e->failed = true;
		return false;
	}
	e->buf = buf;
	e->_room = room;
	return true;
}

void textbuf_terminated(struct textbuf *e, struct span s)
{
	textbuf_span(e, s);
	if (textbuf_reserve(e, 1))
		e->buf[e->len] = '\0';
}

void textbuf_size(struct textbuf *e, uint64_t bytes)
{
	static const char *const units[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};
	double n = (double)bytes;
	unsigned unit = 0;

	for (; n >= 999.95 && unit < 6; unit++)
		n /= 1000;
	textbuf_fmt(e, " %7.*f %-2s", unit > 0, n, units[unit]);
}

void textbuf_u64(struct textbuf *e, uint64_t v)
{
	if (textbuf_reserve(e, TEXTBUF_U64_MAX))
		textbuf_end_at(e, textbuf_put_u64(e->buf + e->len, v));
}

void textbuf_vfmt(struct textbuf *e, const char *fmt, va_list ap)
{
	va_list again;
	int n;

	va_copy(again, ap);
	n = vsnprintf(NULL, 0, fmt, ap);
	if (n < 0)
		e->failed = true;
	else if (textbuf_reserve(e, (size_t)n + 1)) /* vsnprintf ends with NUL */
		e->len += (size_t)vsnprintf(e->buf + e->len, (size_t)n + 1, fmt, again);
	va_end(again);
}

void textbuf_fmt(struct textbuf *e, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	textbuf_vfmt(e, fmt, ap);
	va_end(ap);
}

static char *put_escaped_byte(char *to, uint8_t c)
{
	static const char digits[] = "0123456789abcdef";

	to[0] = '\\';
	to[1] = 'x';
	to[2] = digits[c >> 4];
	to[3] = digits[c & 15];
	return to + TEXTBUF_ESCAPE_BYTES;
}

/* Returns a bit for each of BLOCK bytes that is a quote, a backslash, or outside `lowest` to '~'. */
static inline unsigned find_special(const uint8_t *p, uint8_t lowest)
{
#ifdef __SSE2__
	__m128i v = _mm_loadu_si128((const void *)p);
	/* Adding 1 makes 0x7f and the bytes above it negative or zero. */
	__m128i outside = _mm_cmplt_epi8(
		_mm_add_epi8(v, _mm_set1_epi8(1)), _mm_set1_epi8((char)(lowest + 1)));

	return (unsigned)_mm_movemask_epi8(outside | _mm_cmpeq_epi8(v, _mm_set1_epi8('"')) |
					   _mm_cmpeq_epi8(v, _mm_set1_epi8('\\')));
#else
	unsigned bits = 0;

	for (unsigned i = 0; i < BLOCK; i++)
		bits |= (unsigned)(p[i] < lowest || p[i] > '~' || p[i] == '"' || p[i] == '\\') << i;
	return bits;
#endif
}

/* Writes `s`, with its special bytes as \xNN. */
static inline char *put_escaped(char *to, struct span s, uint8_t lowest)
{
	uint8_t padded[2 * BLOCK] = {0};
	const uint8_t *p = s.p;

	for (size_t left = s.n; left >= BLOCK;) {
		unsigned special = find_special(p, lowest);
		size_t plain = special ? (unsigned)__builtin_ctz(special) : BLOCK;

		memcpy(to, p, BLOCK);
		to += plain;
		p += plain;
		if (special)
			to = put_escaped_byte(to, *p++);
		left = (size_t)(span_end(s) - p);
	}
	if (p == span_end(s))
		return to;
	s.n = (size_t)(span_end(s) - p);
	memcpy(padded, p, s.n);
	for (p = padded;;) { /* the padding is special, and so ends the last run */
		size_t plain = (unsigned)__builtin_ctz(find_special(p, lowest));

		memcpy(to, p, BLOCK);
		to += plain;
		p += plain;
		if (p == padded + s.n)
			return to;
		to = put_escaped_byte(to, *p++);
	}
}

char *textbuf_put_log_word(char *to, struct span s)
{
	if (s.n > 0)
		return put_escaped(to, s, ' ' + 1);
	*to = '-';
	return to + 1;
}

void textbuf_log_word(struct textbuf *e, struct span s)
{
	if (textbuf_reserve(e, TEXTBUF_ESCAPE_BYTES * s.n + TEXTBUF_ESCAPE_SPARE))
		textbuf_end_at(e, textbuf_put_log_word(e->buf + e->len, s));
}

void textbuf_log_quoted(struct textbuf *e, struct span s)
{
	textbuf_char(e, '"');
	if (textbuf_reserve(e, TEXTBUF_ESCAPE_BYTES * s.n + TEXTBUF_ESCAPE_SPARE))
		textbuf_end_at(e, put_escaped(e->buf + e->len, s, ' '));
	textbuf_char(e, '"');
}

static bool csv_must_quote(struct span s)
{
	for (size_t i = 0; i < s.n; i++)
		if (s.p[i] == ',' || s.p[i] == '"' || s.p[i] == '\r' || s.p[i] == '\n')
			return true;
	return false;
}

void textbuf_csv_text(struct textbuf *e, struct span s)
{
	if (csv_must_quote(s)) {
		textbuf_char(e, '"');
		for (size_t i = 0; i < s.n; i++)
			textbuf_span(e, s.p[i] == '"' ? span_str("\"\"") : span_of(s.p + i, 1));
		textbuf_char(e, '"');
	} else {
		textbuf_span(e, s);
	}
	textbuf_char(e, ',');
}

void textbuf_csv_blank(struct textbuf *e)
{
	textbuf_char(e, ',');
}

void textbuf_csv_end(struct textbuf *e)
{
	textbuf_char(e, '\n');
}
