/*
 * Validates a request's head, and finds its target, host and body framing. Anything that two
 * servers could interpret differently is refused (RFC 9112 3.2, 6 and 11). Pure; any thread.
 *
 * That includes: Content-Length with Transfer-Encoding, a repetition of either, a non-numeric
 * length, a coding other than one "chunked", any coding in HTTP/1.0, a missing or repeated Host in
 * HTTP/1.1, a Host that differs from an absolute target's, and CONNECT.
 */
#ifndef HTTP_REQUEST_H
#define HTTP_REQUEST_H

#include "http/authority.h"
#include "http/body.h"
#include "http/head.h"

enum http_method {
	HTTP_GET,
	HTTP_HEAD,
	HTTP_POST,
	HTTP_PUT,
	HTTP_DELETE,
	HTTP_OPTIONS,
	HTTP_TRACE,
	HTTP_CONNECT,
	HTTP_QUERY,
	HTTP_OTHER_METHOD,
};

/* A validated request. The spans point into the head. */
struct http_request {
	enum http_method method;
	struct span method_text;
	struct span authority;	    /* as sent, with its port; empty: HTTP/1.0 without Host */
	struct http_authority host; /* `authority`, parsed */
	struct span path;	    /* starts with '/' and has no query; "*" for OPTIONS * */
	struct span query;	    /* with its '?'; empty: none */
	struct http_body body;
	bool has_length;       /* a Content-Length was sent, perhaps of 0 */
	struct span upgrade;   /* the protocols requested, or empty if no upgrade is allowed */
	bool wants_trailers;   /* TE: trailers */
	bool expects_continue; /* the client sent Expect: 100-continue */
	bool keeps_alive;      /* the client may send another request on this connection */
	uint8_t minor;
	const struct http_field *max_forwards; /* a valid Max-Forwards of OPTIONS, or NULL */
	uint64_t forwards_left;		       /* its value */
};

/* Validates a request. Returns 0, or the error status with the reason in *ret_error. */
unsigned http_request_validate(const struct http_head *h, struct span bytes,
	struct http_request *ret, const char **ret_error);

/* Returns whether the request changes nothing on the server (RFC 9110 9.2.1, RFC 10008). */
bool http_method_is_safe(enum http_method method);

/* Returns whether repeating the request has no further effect (RFC 9110 9.2.2). */
bool http_method_is_idempotent(enum http_method method);

#endif
