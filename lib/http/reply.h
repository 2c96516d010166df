/*
 * Validates a response's head, and finds its body framing and whether the connection can be reused
 * (RFC 9112 6.3 and 9.3). Sloppy framing is accepted if it has one sensible meaning, but the
 * connection is then not reused: leftover bytes would reach the next client. Pure; any thread.
 */
#ifndef HTTP_REPLY_H
#define HTTP_REPLY_H

#include "http/body.h"
#include "http/head.h"

struct http_reply {
	uint16_t status;
	struct http_body body;
	bool has_length; /* `length` is set, even if no body follows (HEAD, 304) */
	bool keeps_alive;
	bool has_date;
	uint64_t length;
	struct span upgrade; /* the Upgrade header of a 101 response */
};

/* The properties of the request that affect how its response is read. */
struct http_asked {
	bool head;    /* a HEAD request: the response never has a body */
	bool upgrade; /* an upgrade request: 101 is allowed */
};

/*
 * Validates a response. Returns false with *ret_error set if it cannot be forwarded. An interim
 * response (1xx except 101) has no body and is followed by another head.
 */
bool http_reply_validate(const struct http_head *h, struct span bytes, struct http_asked asked,
	struct http_reply *ret, const char **ret_error);

static inline bool http_reply_is_interim(const struct http_reply *r)
{
	return r->status < 200 && r->status != 101;
}

/* Tests for Cache-Control, Expires, and their counterparts for CDNs and nginx. */
bool http_is_caching_header(struct span name);

/* If a response header lets a cache serve the response without asking, returns a value for it that forbids that.
 * Otherwise returns NULL. */
const char *http_uncached_value(struct span name, struct span value);

#endif
