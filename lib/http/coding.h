/*
 * Chooses a content coding from Accept-Encoding (RFC 9110 12.5.3). Pure; any thread.
 *
 *         struct http_coding c = http_coding_begin();
 *         for each Accept-Encoding header: http_coding_read(&c, value);
 *         encoding = http_coding_choose(&c, offered, n);
 */
#ifndef HTTP_CODING_H
#define HTTP_CODING_H

#include "base/span.h"

enum http_encoding { HTTP_ENCODING_IDENTITY, HTTP_ENCODING_GZIP, HTTP_ENCODING_ZSTD };

/* The client's q-values in thousandths, or -1 for a coding that it did not list. */
struct http_coding {
	int gzip, zstd, identity, any;
};

static inline struct http_coding http_coding_begin(void)
{
	return (struct http_coding){-1, -1, -1, -1};
}

void http_coding_read(struct http_coding *c, struct span value);

/* Returns the first of the offered encodings with the highest weight. Returns identity if the client
 * accepts none, or gives identity a higher weight. "*" does not match zstd. */
enum http_encoding http_coding_choose(
	const struct http_coding *c, const enum http_encoding *offered, size_t n);

/* Returns the encoding's name in Content-Encoding. */
const char *http_coding_name(enum http_encoding encoding);

#endif
