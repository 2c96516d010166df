/* Converts heads between HTTP/1 text and the header lists of an HTTP/2 server. */
#ifndef DATA_PROXY_HTTP2_UPSTREAM_HEAD_H
#define DATA_PROXY_HTTP2_UPSTREAM_HEAD_H

#include "data/http/wire/buffer.h"

#include <nghttp2/nghttp2.h>

/* Splits a head written by head_writer.c, lowercasing names in place. Returns an array that points
 * into it, for the caller to free, or NULL if out of memory. */
nghttp2_nv *http2_upstream_request(
	uint8_t *bytes, size_t n, const char *scheme, size_t *ret_len, size_t *ret_fields);

/* A response head being received. Starts zeroed. */
struct http2_upstream_head {
	struct http_buffer *lines;
	uint64_t length; /* Content-Length, if has_length */
	uint32_t total;	 /* bytes of all fields */
	uint16_t n_fields, status;
	bool has_length;
	bool is_bad; /* invalid or too large */
};

void http2_upstream_head_add(
	struct buffers *pool, struct http2_upstream_head *h, struct span name, struct span value);

/* Appends the head to *to and resets `h`. Returns false if it is invalid or memory is short. */
bool http2_upstream_head_write(
	struct buffers *pool, struct http2_upstream_head *h, struct http_buffer **to);
void http2_upstream_head_release(struct buffers *pool, struct http2_upstream_head *h);

#endif
