/*
 * Forwards a message body and converts its framing (RFC 9112 6 and 7). Chunks are re-encoded
 * without extensions, so that the receiver sees only our framing. Trailers are forwarded if both
 * sides are chunked, or can be collected separately for HTTP/2. Pure, no allocation.
 *
 *         http_flow_begin(&f, body, chunked);
 *         n = http_flow_move(&f, &in, out, room); // consumes from `in`, writes n bytes to `out`
 *         if (f.error) …; if (f.done) the rest of `in` belongs to the next message;
 */
#ifndef HTTP_FLOW_H
#define HTTP_FLOW_H

#include "http/body.h"
#include "http/chunked.h"

enum {
	HTTP_FLOW_OVERHEAD = 32, /* most framing bytes added to one run of data */
	HTTP_FLOW_ROOM =
		/* output space that guarantees progress */
	HTTP_TRAILER_LINE_MAX + HTTP_FLOW_OVERHEAD,
};

struct http_flow {
	enum http_body_kind kind; /* framing of the input */
	bool chunks;		  /* the output is chunked */
	bool apart;		  /* unchunked output: append the trailers to the data */
	bool padded;		  /* parse input chunks leniently; see http_chunked.padded */
	bool done;		  /* the whole body and its terminator were written */
	/* Returns whether to forward this trailer. NULL forwards all permitted trailers. */
	bool (*keeps)(struct http_flow *f, struct span name);
	uint64_t left;	   /* bytes still expected, for HTTP_BODY_LENGTH */
	size_t trailers;   /* with `apart`: trailer bytes at the end of the last output */
	const char *error; /* why a chunked input is invalid, as a static string */
	struct http_chunked _in;
	bool _ended; /* the last chunk was written */
};

void http_flow_begin(struct http_flow *f, struct http_body body, bool chunks);

/* Returns the output space in which n bytes of input convert at once. Input whose lines end without
 * CR grows more, and may take further calls. */
size_t http_flow_room(const struct http_flow *f, size_t n);

/* Converts until the input, the output space or the body ends. Returns the bytes written. */
size_t http_flow_move(struct http_flow *f, struct span *in, uint8_t *out, size_t room);

/*
 * Returns how many bytes, up to `max`, can bypass http_flow_move() because they need no conversion.
 * Report the bytes forwarded that way to http_flow_passed().
 */
uint64_t http_flow_direct(const struct http_flow *f, uint64_t max);
void http_flow_passed(struct http_flow *f, uint64_t n);

/*
 * Ends a close-delimited body. Writes the last chunk and `trailers` if the output is chunked, and
 * returns the length: at most HTTP_FLOW_OVERHEAD + trailers.n. f->done stays false if the body was
 * truncated. `trailers` are whole lines that pass http_flow_is_trailer().
 */
size_t http_flow_close(struct http_flow *f, struct span trailers, uint8_t *out);

/* Tests for an allowed trailer: not a routing, framing or credential header (RFC 9110 6.5.1). */
bool http_flow_is_trailer(struct span name);

#endif
