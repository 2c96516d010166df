/*
 * Parses Accept-Encoding (RFC 9110 12.5.3) for gzip and identity. Pure; any thread.
 *
 *         struct http_coding c = http_coding_begin();
 *         for each Accept-Encoding header: http_coding_read(&c, value);
 *         if (http_coding_wants_gzip(&c)) …
 */
#ifndef HTTP_CODING_H
#define HTTP_CODING_H

#include "base/span.h"

/* The client's q-values in thousandths, or -1 for a coding that it did not list. */
struct http_coding {
	int gzip, identity, any;
};

static inline struct http_coding http_coding_begin(void)
{
	return (struct http_coding){-1, -1, -1};
}

void http_coding_read(struct http_coding *c, struct span value);

/* Returns whether the client accepts gzip with at least the weight of identity. */
bool http_coding_wants_gzip(const struct http_coding *c);

#endif
