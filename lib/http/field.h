/* Numeric IDs for the headers that the proxy acts on, so that each name is compared only once. */
#ifndef HTTP_FIELD_H
#define HTTP_FIELD_H

#include "base/span.h"

enum http_field_id {
	HTTP_OTHER, /* forwarded unchanged */
	HTTP_ACCEPT_ENCODING,
	HTTP_AUTHORIZATION,
	HTTP_CONNECTION,
	HTTP_CONTENT_ENCODING,
	HTTP_CONTENT_LENGTH,
	HTTP_CONTENT_TYPE,
	HTTP_COOKIE,
	HTTP_DATE,
	HTTP_EXPECT,
	HTTP_FORWARDED,
	HTTP_HOST,
	HTTP_HTTP2_SETTINGS,
	HTTP_KEEP_ALIVE,
	HTTP_PROXY_CONNECTION,
	HTTP_STRICT_TRANSPORT_SECURITY,
	HTTP_TE,
	HTTP_TRAILER,
	HTTP_TRANSFER_ENCODING,
	HTTP_UPGRADE,
	HTTP_USER_AGENT,
	HTTP_X_FORWARDED_FOR,
	HTTP_X_FORWARDED_HOST,
	HTTP_X_FORWARDED_PORT,
	HTTP_X_FORWARDED_PROTO,
	HTTP_X_REAL_IP,
	HTTP_X_REQUEST_ID,
	HTTP_FIELD_IDS
};

enum http_field_id http_field_id(struct span name);

/* Tests for a connection-specific header, which HTTP/2 forbids (RFC 9113 8.2.2). */
bool http_field_is_of_connection(enum http_field_id id);

/* Tests for a known name with other punctuation in place of a '-', such as X_Real.IP. CGI servers
 * take it for the known header, so it would evade the rules for that header. */
bool http_field_is_disguised(struct span name);

/* Compares names as CGI servers do: without regard to case, and with all punctuation alike. */
bool http_field_same(struct span a, struct span b);

/* Tests for Forwarded, X-Forwarded-* and X-Real-IP, in any spelling. */
bool http_field_is_forwarding(struct span name);

/* Rewrites a lower-case HTTP/2 header name in its usual HTTP/1 spelling, which some servers require. */
void http_field_capitalize(uint8_t *name, size_t n);

#endif
