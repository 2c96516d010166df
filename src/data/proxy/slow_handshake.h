/* Decides how long a request waits for a server's TLS handshake. The application performs the
 * handshake, so a slow one means the same as a slow response. */
#ifndef DATA_PROXY_SLOW_HANDSHAKE_H
#define DATA_PROXY_SLOW_HANDSHAKE_H

#include "data/http/exchange.h"

/* Tests whether the server has accepted the connection, and may exceed the connect timeout. */
bool slow_handshake_may_extend(const struct http_exchange *x);

/* Tests whether the attempt should fail after CONFIG_HANDSHAKE_MS. A bound client keeps waiting, and so
 * does one that has no other server. */
bool slow_handshake_should_leave(struct http_exchange *x);

/* Tests whether the request leaves a slow handshake while other clients may have to stay. */
bool slow_handshake_keeps_others(const struct http_exchange *x);

#endif
