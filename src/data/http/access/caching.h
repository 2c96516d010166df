/* Keeps shared caches from storing the responses of a protected folder (RFC 9111 5.2.2.7). The proxy edits the
 * response itself, because aegislb-files knows no access rules, and can be of another release. */
#ifndef DATA_HTTP_ACCESS_CACHING_H
#define DATA_HTTP_ACCESS_CACHING_H

#include "data/http/middleware.h"

/* Tests whether the request has passed an access rule that tells visitors apart. Must run after the middleware,
 * and before the handler starts. */
bool http_caching_is_private(struct http_exchange *x);

/* Adds `private` to the response's Cache-Control. The response hooks can still replace that header. */
void http_caching_mark_private(struct http_exchange *x, struct http_response *response);

#endif
