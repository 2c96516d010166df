#include "http/bytes.h"

#include "base/utf8.h"
#include "http/scan.h"

#define TEXT HTTP_BYTE_TEXT
#define MARK (HTTP_BYTE_TEXT | HTTP_BYTE_TARGET)
#define WORD (HTTP_BYTE_TEXT | HTTP_BYTE_TARGET | HTTP_BYTE_TOKEN)
#define HEX (WORD | HTTP_BYTE_HEX)
#define DIGIT (HEX | HTTP_BYTE_DIGIT)

const uint8_t http_byte_classes[256] = {
	['\t'] = TEXT,
	[' '] = TEXT,
	['#'] = TEXT | HTTP_BYTE_TOKEN,

	['"'] = MARK,
	['('] = MARK,
	[')'] = MARK,
	[','] = MARK,
	['/'] = MARK,
	[':'] = MARK,
	[';'] = MARK,
	['<'] = MARK,
	['='] = MARK,
	['>'] = MARK,
	['?'] = MARK,
	['@'] = MARK,
	['['] = MARK,
	['\\'] = MARK,
	[']'] = MARK,
	['{'] = MARK,
	['}'] = MARK,

	['!'] = WORD,
	['$'] = WORD,
	['%'] = WORD,
	['&'] = WORD,
	['\''] = WORD,
	['*'] = WORD,
	['+'] = WORD,
	['-'] = WORD,
	['.'] = WORD,
	['^'] = WORD,
	['_'] = WORD,
	['`'] = WORD,
	['|'] = WORD,
	['~'] = WORD,

	['0' ... '9'] = DIGIT,
	['A' ... 'F'] = HEX,
	['G' ... 'Z'] = WORD,
	['a' ... 'f'] = HEX,
	['g' ... 'z'] = WORD,

	[0x80 ... 0xff] = TEXT | HTTP_BYTE_HIGH,
};

bool http_is_text(struct span s)
{
	return http_scan(s, HTTP_BYTE_TEXT) == s.n;
}

bool http_is_utf8(struct span s)
{
	while (s.n > 0) {
		size_t n = utf8_length(s);

		if (n == 0)
			return false;
		s = span_of(s.p + n, s.n - n);
	}
	return true;
}

struct span http_take_until(struct span *text, uint8_t separator)
{
	const uint8_t *found = text->n > 0 ? memchr(text->p, separator, text->n) : NULL;
	struct span part = span_of(text->p, found ? (size_t)(found - text->p) : text->n);

	*text = found ? span_of(found + 1, text->n - part.n - 1) : span_of(span_end(part), 0);
	return part;
}

bool http_next_word(struct span *list, struct span *ret_word)
{
	while (list->n > 0) {
		struct span word = http_trim(http_take_until(list, ','));

		while (word.n > 0 && word.p[0] <= ' ') /* a folded response header */
			word = span_of(word.p + 1, word.n - 1);
		if (word.n > 0) {
			*ret_word = word;
			return true;
		}
	}
	return false;
}

bool http_number(struct span s, uint64_t *ret)
{
	uint64_t v = 0;

	if (s.n == 0 || s.n > 19 || !http_is_all(s, HTTP_BYTE_DIGIT))
		return false;
	for (size_t i = 0; i < s.n; i++)
		v = v * 10 + (uint64_t)(s.p[i] - '0');
	if (v > INT64_MAX)
		return false;
	*ret = v;
	return true;
}
