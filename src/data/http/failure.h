/* Decides which HTTP requests and connections have failed, and reports them for `show failures`. */
#ifndef DATA_HTTP_FAILURE_H
#define DATA_HTTP_FAILURE_H

#include "data/http/exchange.h"

/* Tests whether an ended exchange has no response, although its client waited for seconds. */
bool http_client_gave_up(struct http_exchange *x);

/* Reports an ended exchange, unless it ended normally. */
void http_failure_of_exchange(struct http_exchange *x);

/* Reports an ended connection, unless it ended normally or one of its requests was reported. */
void http_failure_of_conn(struct http_conn *c, enum end_reason reason);

/* Reports a refused TLS handshake. Call it while the connection still has its TLS state. */
void http_failure_of_handshake(struct http_conn *c, enum end_reason reason);

#endif
