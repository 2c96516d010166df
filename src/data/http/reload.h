/* What a reload does to a running request.
 *
 * A request keeps the configuration that it began with. Once its server's response is being relayed, it
 * may be a tunnel or a stream that lasts for days, and it needs little more than its timeouts. Only such
 * a request moves to the newest configuration, and only here. */
#ifndef DATA_HTTP_RELOAD_H
#define DATA_HTTP_RELOAD_H

#include <stdbool.h>

struct http_exchange;

/* Applies the newest configuration to a request. Returns false if on_removed ends it. */
bool http_reload_exchange(struct http_exchange *x);

#endif
