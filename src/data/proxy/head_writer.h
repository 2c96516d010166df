/* Writes the heads that the proxy sends on. It removes hop-by-hop headers, regenerates the framing and applies
 * middleware edits. Incoming forwarding headers are kept only from trusted proxies. */
#ifndef DATA_PROXY_HEAD_WRITER_H
#define DATA_PROXY_HEAD_WRITER_H

#include "data/http/exchange.h"
#include "data/http/middleware.h"
#include "http/reply.h"

/* Writes the request head to x->proxy->to_server. Returns false if out of memory, or after setting
 * x->request_edits.is_too_large. */
bool head_writer_put_request(struct http_exchange *x, struct span bytes);

/* Returns the request from that head on, or an empty span once a large body has taken its place. */
struct span head_writer_sent(const struct http_exchange *x);

/* Returns the Host header of that head, which must still be there. */
struct span head_writer_host(const struct http_exchange *x);

/* Tests whether a request trailer may be forwarded. It must not bypass a header edit. */
bool head_writer_keeps_trailer(const struct http_exchange *x, struct span name);

/* Tests whether the edited head stays within the parser's limits. It is parsed again for HTTP/2
 * clients. */
bool head_writer_response_fits(const struct http_exchange *x, const struct http_response *response);

/* Writes the response head to x->out. Returns false if out of memory. */
bool head_writer_put_response(struct http_exchange *x, const struct http_response *response);

/* Writes `header` and then the request as it was received, for another member. Only the framing
 * and the hop-by-hop headers change. Returns false if out of memory. */
struct match_input;
bool head_writer_put_as_received(
	struct http_exchange *x, const struct match_input *in, struct span header);

#endif
