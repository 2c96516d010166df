/*
 * Decodes a chunked body (RFC 9112 7.1), as strictly as head.h parses headers. Chunk extensions are
 * validated and dropped. Pure, no allocation; any thread.
 *
 *         struct http_chunked c = {0};
 *
 *         while (in.n > 0)
 *                 switch (http_chunked_next(&c, &in, &run)) {     // consumes from `in`
 *                 case HTTP_CHUNKED_DATA:         forward run; break;
 *                 case HTTP_CHUNKED_TRAILER:      run is a trailer line without its CRLF; break;
 *                 case HTTP_CHUNKED_DONE:         the rest of `in` is the next message; return;
 *                 case HTTP_CHUNKED_MORE:         keep the rest of `in`, append more; return;
 *                 case HTTP_CHUNKED_BAD:          c.error has the reason; return;
 *                 }
 */
#ifndef HTTP_CHUNKED_H
#define HTTP_CHUNKED_H

#include "base/span.h"

enum {
	HTTP_CHUNK_LINE_MAX = 1024, /* limit on a chunk size line, with extensions */
	HTTP_TRAILER_LINE_MAX = 4096,
	HTTP_TRAILERS_MAX = 32,
};

enum http_chunked_status {
	HTTP_CHUNKED_DATA,
	HTTP_CHUNKED_TRAILER,
	HTTP_CHUNKED_MORE,
	HTTP_CHUNKED_DONE,
	HTTP_CHUNKED_BAD,
};

/* The decoder's state. Zero it before first use. */
struct http_chunked {
	uint64_t left; /* bytes left in the current chunk */
	const char *error;
	/* For responses: sizes may be padded with blanks or zeros, LF may end a line, and the caller
	 * must skip malformed trailers. */
	bool padded;
	uint8_t _state;
	uint8_t _trailers;
};

enum http_chunked_status http_chunked_next(
	struct http_chunked *c, struct span *in, struct span *ret_run);

/* Puts back the last n bytes of the data just returned. The next input must start with them. */
void http_chunked_unread(struct http_chunked *c, size_t n);

#endif
