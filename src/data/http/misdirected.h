/* Sends a request to a connection of its own host (RFC 9110 7.4). */
#ifndef DATA_HTTP_MISDIRECTED_H
#define DATA_HTTP_MISDIRECTED_H

#include "data/http/exchange.h"

/* Responds so that the client retries on a new connection. `head` starts with the request head, and
 * `why` is a static text. */
void http_refuse_misdirected(struct http_exchange *x, struct span head, const char *why);

#endif
