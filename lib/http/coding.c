#include "http/coding.h"

#include "http/bytes.h"

enum { WHOLE = 1000, NO_WEIGHT = -1 };

/* Parses a q-value such as "0.5" into thousandths, or returns NO_WEIGHT (RFC 9110 12.4.2). */
static int weight_of(struct span s)
{
	int weight, place = 100;

	if (s.n == 0 || s.n > 5 || (s.p[0] != '0' && s.p[0] != '1'))
		return NO_WEIGHT;
	weight = (s.p[0] - '0') * WHOLE;
	if (s.n > 1 && s.p[1] != '.')
		return NO_WEIGHT;
	for (size_t i = 2; i < s.n; i++, place /= 10) {
		if (!http_is_byte(s.p[i], HTTP_BYTE_DIGIT))
			return NO_WEIGHT;
		weight += (s.p[i] - '0') * place;
	}
	return weight <= WHOLE ? weight : NO_WEIGHT;
}

/* Returns the weight from the parameter after a coding's ';', which must be "q=WEIGHT". */
static int weight_in(struct span parameter)
{
	return http_is(http_take_until(&parameter, '='), "q") ? weight_of(parameter) : NO_WEIGHT;
}

static void take(struct http_coding *c, struct span coding, int weight)
{
	if (weight == NO_WEIGHT)
		return;
	if (http_is(coding, "gzip") || http_is(coding, "x-gzip"))
		c->gzip = weight;
	else if (http_is(coding, "zstd"))
		c->zstd = weight;
	else if (http_is(coding, "identity"))
		c->identity = weight;
	else if (http_is(coding, "*"))
		c->any = weight;
}

void http_coding_read(struct http_coding *c, struct span value)
{
	struct span word;

	while (http_next_word(&value, &word)) {
		size_t n = word.n;
		struct span coding = http_take_until(&word, ';');

		take(c, http_trim(coding), coding.n == n ? WHOLE : weight_in(http_trim(word)));
	}
}

/* Scripts send "*" through HTTP libraries that cannot decode zstd. */
static int weight_for(const struct http_coding *c, enum http_encoding encoding)
{
	if (encoding == HTTP_ENCODING_ZSTD)
		return c->zstd;
	return c->gzip >= 0 ? c->gzip : c->any;
}

enum http_encoding http_coding_choose(
	const struct http_coding *c, const enum http_encoding *offered, size_t n)
{
	enum http_encoding best = HTTP_ENCODING_IDENTITY;
	int highest = 0;

	for (size_t i = 0; i < n; i++) {
		int weight = weight_for(c, offered[i]);

		if (weight > highest && weight >= c->identity) {
			best = offered[i];
			highest = weight;
		}
	}
	return best;
}

const char *http_coding_name(enum http_encoding encoding)
{
	static const char *const names[] = {
		[HTTP_ENCODING_IDENTITY] = "identity",
		[HTTP_ENCODING_GZIP] = "gzip",
		[HTTP_ENCODING_ZSTD] = "zstd",
	};

	return names[encoding];
}
