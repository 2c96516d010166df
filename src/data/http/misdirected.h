/* Asks a client to use another connection: one for the request's own host (RFC 9110 7.4), or one that a
 * balancer sends to a better node (doc/internals/forwarding.md#asking-a-client-to-reconnect). */
#ifndef DATA_HTTP_MISDIRECTED_H
#define DATA_HTTP_MISDIRECTED_H

#include "data/http/exchange.h"

/* Responds so that the client retries on a new connection. `head` starts with the request head, and
 * `why` is a static text. */
void http_refuse_misdirected(struct http_exchange *x, struct span head, const char *why);

/* Closes the client's connection gracefully. Running requests and tunnels continue. */
void http_retire(struct http_exchange *x);

/* For an exchange with `retires_on_failure`: call them before its response head is written, and when it
 * ends. Only a failure retires the connection, because a working site may keep sessions on this node. */
void http_retire_if_failed(struct http_exchange *x, unsigned status);
void http_retire_if_abandoned(struct http_exchange *x);

#endif
