/* Relays a request and its response concurrently, and raw bytes after a 101. Each direction
 * holds one buffer and stops reading until that is sent. */
#ifndef DATA_PROXY_RELAY_H
#define DATA_PROXY_RELAY_H

#include "data/http/exchange.h"

#include <errno.h>

/* An x->proxy->error: the server has rejected the request together with the unread body of the one before. */
enum { HTTP_ERROR_MISREAD = EBADMSG };

enum http_relay_state {
	HTTP_RELAY_WAIT,
	HTTP_RELAY_YIELD,
	HTTP_RELAY_DONE,	/* the response is delivered and the upload has ended */
	HTTP_RELAY_NO_RESPONSE, /* the server failed with x->proxy->error before responding */
	HTTP_RELAY_RETRY,	/* the status is in retry_on, and the request can be sent again */
	HTTP_RELAY_CLIENT_GONE, /* x->proxy->error is the errno, or 0 for a close */
	HTTP_RELAY_CLIENT_BAD,	/* invalid request body */
	HTTP_RELAY_TOO_LARGE,	/* the request's body is larger than the route allows */
	HTTP_RELAY_SERVER_BAD,	/* invalid response */
	HTTP_RELAY_SERVER_GONE, /* truncated response */
	HTTP_RELAY_REPLACED,	/* middleware replaced the response */
	HTTP_RELAY_NO_MEMORY,
};

/* Records that n bytes of x->proxy->to_server were sent. */
void http_relay_sent(struct http_exchange *x, size_t n);

/* Frees the buffered request, which rules out retries. */
void http_relay_forget_request(struct http_exchange *x);

/* Relays until both directions block or the budget is used up. */
enum http_relay_state http_relay_run(struct http_exchange *x);

/* Tests whether both sides have closed and all data is delivered. */
bool http_relay_tunnel_is_over(const struct http_exchange *x);

#endif
