/* Byte classes and case-insensitive comparison for the HTTP parsers (RFC 9110 5.5 and 5.6). */
#ifndef HTTP_BYTES_H
#define HTTP_BYTES_H

#include "base/span.h"

enum {
	HTTP_BYTE_TOKEN = 1,  /* allowed in header names, methods and list elements */
	HTTP_BYTE_TEXT = 2,   /* allowed in header values: visible, non-ASCII, space, tab */
	HTTP_BYTE_TARGET = 4, /* allowed in a request target: visible ASCII except '#' */
	HTTP_BYTE_DIGIT = 8,
	HTTP_BYTE_HEX = 16,
	HTTP_BYTE_HIGH = 32, /* above ASCII */
};

extern const uint8_t http_byte_classes[256];

static inline bool http_is_byte(uint8_t c, uint8_t classes)
{
	return (http_byte_classes[c] & classes) != 0;
}

/* Returns whether every byte is in one of the classes. True for an empty span. */
static inline bool http_is_all(struct span s, uint8_t classes)
{
	for (size_t i = 0; i < s.n; i++)
		if (!http_is_byte(s.p[i], classes))
			return false;
	return true;
}

/* A faster http_is_all(s, HTTP_BYTE_TEXT). */
bool http_is_text(struct span s);

/* Tests for well-formed UTF-8 (RFC 3629). */
bool http_is_utf8(struct span s);

static inline bool http_is_blank(uint8_t c)
{
	return c == ' ' || c == '\t';
}

static inline uint8_t http_lower(uint8_t c)
{
	return c >= 'A' && c <= 'Z' ? (uint8_t)(c | 0x20) : c;
}

/* Compares without regard to ASCII case. */
static inline bool http_same(struct span a, struct span b)
{
	if (a.n != b.n)
		return false;
	for (size_t i = 0; i < a.n; i++)
		if (a.p[i] != b.p[i] && http_lower(a.p[i]) != http_lower(b.p[i]))
			return false;
	return true;
}

static inline bool http_is(struct span a, const char *word)
{
	return http_same(a, span_str(word));
}

/* Returns the value of a byte of the class HTTP_BYTE_HEX. */
static inline int http_hex_value(uint8_t c)
{
	return c <= '9' ? c - '0' : http_lower(c) - 'a' + 10;
}

/* Consumes `text` through the first separator, or all of it, and returns the part before. */
struct span http_take_until(struct span *text, uint8_t separator);

/* Strips spaces and tabs from both ends. */
static inline struct span http_trim(struct span s)
{
	while (s.n > 0 && http_is_blank(s.p[0])) {
		s.p++;
		s.n--;
	}
	while (s.n > 0 && http_is_blank(s.p[s.n - 1]))
		s.n--;
	return s;
}

/*
 * Consumes the next element of a comma-separated list, or returns false. Empty elements are skipped
 * (RFC 9110 5.6.1). Quoting is not supported, so use it only for lists of tokens.
 */
bool http_next_word(struct span *list, struct span *ret_word);

/* Parses 1 to 19 decimal digits, with a value of at most INT64_MAX. */
bool http_number(struct span s, uint64_t *ret);

#endif
