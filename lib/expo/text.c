#include "expo/expo.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

void expo_init(struct expo *e)
{
	*e = (struct expo){0};
}

void expo_release(struct expo *e)
{
	free(e->buf);
	expo_init(e);
}

void expo_clear(struct expo *e)
{
	e->len = 0;
	e->failed = false;
}

bool expo_reserve(struct expo *e, size_t n)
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

void expo_u64(struct expo *e, uint64_t v)
{
	char digits[20];
	size_t at = sizeof(digits);

	do {
		digits[--at] = (char)('0' + v % 10);
		v /= 10;
	} while (v > 0);
	expo_span(e, span_of(digits + at, sizeof(digits) - at));
}

void expo_vfmt(struct expo *e, const char *fmt, va_list ap)
{
	va_list again;
	int n;

	va_copy(again, ap);
	n = vsnprintf(NULL, 0, fmt, ap);
	if (n < 0)
		e->failed = true;
	else if (expo_reserve(e, (size_t)n + 1)) /* vsnprintf ends with NUL */
		e->len += (size_t)vsnprintf(e->buf + e->len, (size_t)n + 1, fmt, again);
	va_end(again);
}

void expo_fmt(struct expo *e, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	expo_vfmt(e, fmt, ap);
	va_end(ap);
}

/* Appends `s`, with quotes, backslashes and all bytes outside `lowest` to '~' written as \xNN. */
static void escape(struct expo *e, struct span s, uint8_t lowest)
{
	static const char digits[] = "0123456789abcdef";
	size_t run = 0;

	for (size_t i = 0; i < s.n; i++) {
		uint8_t c = s.p[i];

		if (c >= lowest && c <= '~' && c != '"' && c != '\\')
			continue;
		expo_span(e, span_of(s.p + run, i - run));
		expo_span(e, span_of((char[]){'\\', 'x', digits[c >> 4], digits[c & 15]}, 4));
		run = i + 1;
	}
	if (run < s.n)
		expo_span(e, span_of(s.p + run, s.n - run));
}

void expo_log_word(struct expo *e, struct span s)
{
	if (s.n == 0)
		expo_char(e, '-');
	escape(e, s, ' ' + 1);
}

void expo_log_quoted(struct expo *e, struct span s)
{
	expo_char(e, '"');
	escape(e, s, ' ');
	expo_char(e, '"');
}

static bool csv_must_quote(struct span s)
{
	for (size_t i = 0; i < s.n; i++)
		if (memchr(",\"\r\n", s.p[i], 4))
			return true;
	return false;
}

void expo_csv_text(struct expo *e, struct span s)
{
	if (csv_must_quote(s)) {
		expo_char(e, '"');
		for (size_t i = 0; i < s.n; i++)
			expo_span(e, s.p[i] == '"' ? span_str("\"\"") : span_of(s.p + i, 1));
		expo_char(e, '"');
	} else {
		expo_span(e, s);
	}
	expo_char(e, ',');
}

void expo_csv_blank(struct expo *e)
{
	expo_char(e, ',');
}

void expo_csv_end(struct expo *e)
{
	expo_char(e, '\n');
}
