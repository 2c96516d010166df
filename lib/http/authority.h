/*
 * Parses a request's authority: HOST, HOST:PORT or [IPV6]:PORT (RFC 3986 3.2, RFC 9110 7.2). This
 * is stricter than the grammar: a host name has only letters, digits, '-', '_' and '.', and user
 * information is refused. Pure; any thread.
 */
#ifndef HTTP_AUTHORITY_H
#define HTTP_AUTHORITY_H

#include "base/span.h"

struct http_authority {
	struct span host; /* as sent; brackets included */
	uint16_t port;	  /* 0: none given */
	bool is_normal;	  /* hostname_normalize() would leave the host unchanged */
};

/* Parses an authority. Returns false if it is invalid. */
bool http_authority_parse(struct span text, struct http_authority *ret);

/* Compares two authorities without regard to case. `default_port` equals no port (RFC 9110 4.2.3). */
bool http_authority_same(struct span a, struct span b, uint16_t default_port);

#endif
