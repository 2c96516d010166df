/* What a reload does to a running request.
 *
 * A request keeps the configuration that it began with. Once its server's response is being relayed, it
 * may be a tunnel or a stream that lasts for days, and it needs little more than its timeouts. Only such
 * a request moves to the newest configuration, and only here. */
#ifndef DATA_HTTP_RELOAD_H
#define DATA_HTTP_RELOAD_H

#include "data/http/exchange.h"

/* Applies the newest configuration to a request. Returns false if on_removed ends it. */
bool http_reload_exchange(struct http_exchange *x);

/* Asks for another pass over the connections if a response begins after a reload. */
static inline void http_reload_note_response(const struct http_exchange *x)
{
	if (x->pin != x->conn->loop->pins.newest)
		x->conn->http->wants_renewal = true;
}

#endif
