/* Writes a GET request with "Connection: close" (RFC 9112 3 and 5). Pure, no allocation. */
#ifndef HTTP_GET_H
#define HTTP_GET_H

#include "base/span.h"

/* The size limit of a request. */
enum { HTTP_GET_MAX = 4096 };

enum http_get_status {
	HTTP_GET_OK = 0,
	HTTP_GET_BAD_PATH = -1,	 /* no leading '/', or a byte not allowed in a target */
	HTTP_GET_BAD_HOST = -2,	 /* empty, or a byte not allowed in a host or port */
	HTTP_GET_BAD_AGENT = -3, /* empty, or holds a control byte */
	HTTP_GET_TOO_LONG = -4,	 /* above HTTP_GET_MAX */
};

struct http_get {
	struct span path;  /* with its query, if any: "/health?full=1" */
	struct span host;  /* "example.com", "10.0.0.1:8080", "[2001:db8::1]" */
	struct span agent; /* the User-Agent: "product/1.0" */
};

/* Validates the parts of the request. */
enum http_get_status http_get_check(const struct http_get *get);

/* Writes the request. Returns its length, or 0 if it is invalid or does not fit. */
size_t http_get_write(const struct http_get *get, void *buf, size_t size);

#endif
