/* Asks a client that came through a balancer to reconnect, so that the balancer sends it to a better node
 * (doc/internals/forwarding.md#asking-a-client-to-reconnect). Running requests and tunnels continue. */
#ifndef DATA_HTTP_RETIRE_H
#define DATA_HTTP_RETIRE_H

#include "data/http/exchange.h"

/* Closes the client's connection gracefully. */
void http_retire(struct http_exchange *x);

/* For an exchange with `retires_on_failure`: call them before its response head is written, and when it
 * ends. Only a failure retires the connection, because a working site may keep sessions on this node. */
void http_retire_if_failed(struct http_exchange *x, unsigned status);
void http_retire_if_abandoned(struct http_exchange *x);

#endif
