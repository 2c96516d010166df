/* Splits URLs, and resolves HTTP URLs as a browser resolves a redirect or a link (RFC 3986 5.2). Pure; any thread. */
#ifndef URL_URL_H
#define URL_URL_H

#include "base/hostname.h"
#include "base/span.h"

enum { URL_TARGET_SIZE = 2048, URL_ORIGIN_SIZE = HOSTNAME_SIZE + 16 };

/* The parts of [SCHEME://][USER@]HOST[:PORT][REST], as they are written. They point into the text. */
struct url_parts {
	struct span scheme, authority, host; /* an IPv6 address keeps its brackets */
	const char *after_scheme, *rest;     /* `rest` is empty, or starts with '/', '?' or '#' */
	unsigned port;			     /* 0: none; above UINT16_MAX: invalid */
	bool is_http, is_https;		     /* in any letter case */
};

/* Splits any text, and validates nothing. NULL counts as "". Without a scheme, it starts with the authority. */
struct url_parts url_split(const char *text);

struct url {
	bool is_https;
	uint16_t port;		      /* never 0 */
	char host[HOSTNAME_SIZE];     /* normalized */
	char target[URL_TARGET_SIZE]; /* path and query; starts with '/', and is visible ASCII */
};

/* Resolves a reference. `base` may be NULL for an absolute one, and must not be `ret`. The user and the
 * fragment are dropped, and ws and wss count as http and https. Returns false, leaving `ret` undefined, for
 * another scheme, an IPv6 address, or an invalid or overlong URL. */
bool url_resolve(const struct url *base, struct span reference, struct url *ret);

/* Builds the URL of a request from its Host header and its target. Fails as url_resolve() does. */
bool url_of_request(bool is_https, struct span authority, struct span target, struct url *ret);

bool url_eq(const struct url *a, const struct url *b);
uint32_t url_hash(const struct url *u);

/* Returns the target without its query. */
struct span url_path(const struct url *u);

/* Writes "SCHEME://HOST[:PORT]" and returns `buf`. */
const char *url_origin(const struct url *u, char buf[URL_ORIGIN_SIZE]);

/* Write the URL, or its path, without the parts that may be secret: the query, path parameters and long tokens in the
 * path. They truncate it to `size`, and return `buf`. */
const char *url_redacted(const struct url *u, char *buf, size_t size);
const char *url_redacted_path(const struct url *u, char *buf, size_t size);

#endif
