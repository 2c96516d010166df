/* The framing of a message body (RFC 9112 6). */
#ifndef HTTP_BODY_H
#define HTTP_BODY_H

#include <stdint.h>

enum http_body_kind {
	HTTP_BODY_NONE,
	HTTP_BODY_LENGTH,
	HTTP_BODY_CHUNKED,
	HTTP_BODY_CLOSE, /* responses only: the body ends when the server closes */
};

struct http_body {
	enum http_body_kind kind;
	uint64_t length; /* for HTTP_BODY_LENGTH; never 0 */
};

#endif
