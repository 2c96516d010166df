/* Judges the response to a request that has followed another request's body on its connection. The server may have
 * read both as one request line (doc/internals/life-of-a-request.md#unread-request-bodies). */
#ifndef DATA_PROXY_UNREAD_MISREAD_H
#define DATA_PROXY_UNREAD_MISREAD_H

#include "data/http/exchange.h"
#include "http/reply.h"

enum misread {
	MISREAD_NO,
	MISREAD_UNKNOWN,  /* more of the response is needed */
	MISREAD_REPEAT,	  /* the request can be sent again on a new connection */
	MISREAD_WITHHOLD, /* it cannot, and the client must not see the response */
};

/* Judges the response in the upstream's input, whose head is in x->head. */
enum misread misread_judge(const struct http_exchange *x, const struct http_reply *reply);

/* Tests whether a request should be sent again after a malformed head, such as Python's HTTP/0.9 error page. */
bool misread_explains_bad_head(const struct http_exchange *x);

#endif
