/* Chooses the HTTP version in which a request goes to its server. */
#ifndef DATA_PROXY_PROTOCOL_H
#define DATA_PROXY_PROTOCOL_H

#include "data/http/exchange.h"
#include "http/bytes.h"

/* gRPC-Web, whose type also begins with "application/grpc", is made for HTTP/1.1. */
static inline bool proxy_is_grpc_type(struct span type)
{
	const struct span grpc = span_str("application/grpc");

	return type.n >= grpc.n && http_same(span_of(type.p, grpc.n), grpc) &&
	       (type.n == grpc.n || type.p[grpc.n] == '+' || type.p[grpc.n] == ';');
}

static inline bool proxy_is_grpc(const struct http_exchange *x, struct span bytes)
{
	if (x->request.method != HTTP_POST)
		return false;
	for (unsigned i = 0; i < x->head.n_fields; i++)
		if (http_is(http_part(bytes, x->head.fields[i].name), "content-type"))
			return proxy_is_grpc_type(http_part(bytes, x->head.fields[i].value));
	return false;
}

/* Unless the file sets `protocol`, gRPC uses HTTP/2 over TLS, and a WebSocket uses HTTP/1.1. */
static inline bool proxy_uses_http2(
	const struct http_exchange *x, const struct config_backend *b, struct span bytes)
{
	if (b->protocol == PROTOCOL_H2C)
		return !b->picks_protocol || !http_is(x->request.upgrade, "websocket");
	return b->tls && b->picks_protocol && proxy_is_grpc(x, bytes);
}

#endif
