/* The origin of a request as a trusted proxy reports it: the visitor's address, and the scheme,
 * host and port that the visitor used. `bytes` is the request head. */
#ifndef DATA_HTTP_ORIGIN_H
#define DATA_HTTP_ORIGIN_H

#include "data/http/exchange.h"

struct http_origin {
	struct span authority; /* empty if the request names no host */
	uint16_t port;
	uint16_t url_port; /* the one that the client used; differs from `port` behind NAT */
	bool is_https;
};

/* Tests whether the peer is one of the listener's trusted_proxies. */
bool http_origin_is_trusted(const struct http_exchange *x);

/* Tests whether x->client is such a proxy, because client_address has named no visitor. */
bool http_origin_hides_visitor(const struct http_exchange *x);

/* Returns the origin. Whatever no trusted proxy reports comes from the connection and from Host. */
struct http_origin http_origin_of(struct http_exchange *x, struct span bytes);

/* Returns the rightmost address in `header` that is not a trusted proxy. The search stops at an
 * entry that is not an address, and then yields the last trusted hop. The peer must be trusted. */
struct addr http_origin_client(
	const struct http_exchange *x, struct span bytes, const char *header);

/* Formats the address that the client connected to, for use as the Host of a request without one. */
struct span http_origin_default_host(struct http_conn *c, char buf[ADDR_TEXT_MAX]);

/* Tests whether the client uses TLS, to this node or to a trusted proxy. */
bool http_origin_is_secure(struct http_exchange *x, struct span bytes);

#endif
