#include "textbuf/textbuf.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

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

void textbuf_u64(struct textbuf *e, uint64_t v)
{
	char digits[20];
	size_t at = sizeof(digits);

	do {
		digits[--at] = (char)('0' + v % 10);
		v /= 10;
	} while (v > 0);
	textbuf_span(e, span_of(digits + at, sizeof(digits) - at));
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

/* Appends `s`, with quotes, backslashes and all bytes outside `lowest` to '~' written as \xNN. */
static void escape(struct textbuf *e, struct span s, uint8_t lowest)
{
	static const char digits[] = "0123456789abcdef";
	size_t run = 0;

	for (size_t i = 0; i < s.n; i++) {
		uint8_t c = s.p[i];

		if (c >= lowest && c <= '~' && c != '"' && c != '\\')
			continue;
		textbuf_span(e, span_of(s.p + run, i - run));
		textbuf_span(e, span_of((char[]){'\\', 'x', digits[c >> 4], digits[c & 15]}, 4));
		run = i + 1;
	}
	if (run < s.n)
		textbuf_span(e, span_of(s.p + run, s.n - run));
}

void textbuf_log_word(struct textbuf *e, struct span s)
{
	if (s.n == 0)
		textbuf_char(e, '-');
	escape(e, s, ' ' + 1);
}

void textbuf_log_quoted(struct textbuf *e, struct span s)
{
	textbuf_char(e, '"');
	escape(e, s, ' ');
	textbuf_char(e, '"');
}

static bool csv_must_quote(struct span s)
{
	for (size_t i = 0; i < s.n; i++)
		if (memchr(",\"\r\n", s.p[i], 4))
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
