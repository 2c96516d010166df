/* Reads and sets the session affinity cookie. */
#ifndef DATA_PROXY_STICKY_H
#define DATA_PROXY_STICKY_H

#include "base/wire.h"
#include "data/http/exchange.h"

enum { HTTP_STICKY_ROOM = 512 }; /* the most that http_sticky_put() writes */

/* Prefers the server in the request's cookie, if the backend is sticky. */
void http_sticky_read(struct http_exchange *x, struct span bytes);

/* Writes Set-Cookie if the client's cookie is missing, old or for another server. */
void http_sticky_put(struct wire_writer *w, struct http_exchange *x);

#endif
