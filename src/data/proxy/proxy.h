/* The handler that forwards a request: it selects a server, connects, relays, and retries where
 * that is safe. */
#ifndef DATA_PROXY_PROXY_H
#define DATA_PROXY_PROXY_H

#include "data/http/exchange.h"

enum http_proxy_state {
	HTTP_PROXY_NEXT,  /* internal: run the next phase */
	HTTP_PROXY_WAIT,  /* wait for an event */
	HTTP_PROXY_YIELD, /* more work is left for the next iteration */
	HTTP_PROXY_LOCAL, /* x->out holds a local response */
	HTTP_PROXY_DONE,  /* the response is delivered */
	HTTP_PROXY_ENDED, /* abort; x->reason is set */
};

/* Prepares to forward the request whose head starts `bytes` to x->assigned.backend. Returns false if
 * out of memory. */
bool http_proxy_begin(struct http_exchange *x, struct span bytes);

/* Works like http_proxy_begin(), for a route to a backend or to the status page. */
bool http_proxy_handle(
	struct http_exchange *x, const struct config_route *route, struct span bytes);

/* Tests whether the exchange has a connection or stream to a server. */
bool http_proxy_has_server(const struct http_exchange *x);

/* Advances the exchange until it must wait or has ended. */
enum http_proxy_state http_proxy_run(struct http_exchange *x);

/* Takes a request from a server whose connections are being closed. A request that is still connecting
 * is redispatched. So is a waiting GET with END_SERVER_RESET, which means that the machine is dead. A
 * waiting write gets 502. Returns false if the caller must abort the exchange, and may free it otherwise. */
bool http_proxy_lose_server(struct http_exchange *x, enum end_reason reason);

/* Tests whether the client must send more of its body, or read, before the exchange can continue.
 * Streams that pause by design do not count. Requires HTTP_PHASE_EXCHANGE. */
bool http_proxy_awaits_client(const struct http_exchange *x);

/* Leaves the server, and prepares a 408. Returns false if the response has already begun. */
bool http_proxy_evict(struct http_exchange *x);

/* Returns the state for `show sess`. */
const char *http_proxy_phase(const struct http_exchange *x);

#endif
