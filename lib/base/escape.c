#include "base/escape.h"

#include "base/utf8.h"

#include <stdio.h>

/* Decodes a valid character of two or three bytes. */
static unsigned code_point(const uint8_t *p, size_t n)
{
	if (n == 2)
		return (p[0] & 0x1fu) << 6 | (p[1] & 0x3fu);
	return (p[0] & 0x0fu) << 12 | (p[1] & 0x3fu) << 6 | (p[2] & 0x3fu);
}

size_t escape_safe_length(struct span s)
{
	size_t n;
	unsigned c;

	if (s.p[0] < 0x80)
		return s.p[0] >= ' ' && s.p[0] != 0x7f;
	n = utf8_length(s);
	if (n != 2 && n != 3)
		return n;
	c = code_point(s.p, n);
	if (c < 0xa0 || c == 0x61c || c == 0x200e || c == 0x200f || (c >= 0x2028 && c <= 0x202e) ||
		(c >= 0x2066 && c <= 0x2069))
		return 0;
	return n;
}

size_t escape_safe_at(const char *text)
{
	return escape_safe_length(span_of(text, strnlen(text, 4)));
}

const char *escape_copy(char *to, size_t size, const char *text)
{
	size_t at = 0;

	while (*text) {
		size_t n = escape_safe_at(text);

		if (at + (n ? n : 4) >= size)
			break;
		if (n == 0) {
			at += (size_t)snprintf(to + at, 5, "\\x%02x", (unsigned char)*text++);
			continue;
		}
		memcpy(to + at, text, n);
		at += n;
		text += n;
	}
	to[at] = '\0';
	return text;
}

/* Counts the leading bytes from ' ' to '~', eight at a time, so it may stop up to seven too early. */
static size_t printable_words(struct span s)
{
	const uint64_t ones = 0x0101010101010101;
	size_t n = 0;

	for (uint64_t word; s.n - n >= sizeof(word); n += sizeof(word)) {
		memcpy(&word, s.p + n, sizeof(word));
		/* Any other byte gets its top bit set by one of the two operations. */
		if (((word - ' ' * ones) | (word + ones)) & 0x80 * ones)
			break;
	}
	return n;
}

void escape_lines(struct span text, void (*write)(void *arg, struct span piece), void *arg)
{
	size_t written = 0;
	char code[16];

	for (size_t i = 0, n; i < text.n; i += n) {
		struct span rest = span_of(text.p + i, text.n - i);

		n = printable_words(rest);
		if (n == 0)
			n = rest.p[0] == '\n' || rest.p[0] == '\t' ? 1 : escape_safe_length(rest);
		if (n > 0)
			continue;
		n = utf8_length(rest);
		if (n > 1)
			snprintf(code, sizeof(code), "\\u%04x", code_point(rest.p, n));
		else
			snprintf(code, sizeof(code), "\\x%02x", rest.p[0]);
		n += n == 0;
		write(arg, span_of(text.p + written, i - written));
		write(arg, span_str(code));
		written = i + n;
	}
	if (written < text.n)
		write(arg, span_of(text.p + written, text.n - written));
}
