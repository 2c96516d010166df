/* Repairs the redirect with which a web server adds a slash to a folder's path. nginx and Apache build it from
 * their own scheme and port, which the visitor cannot reach. */
#ifndef DATA_PROXY_SLASH_REDIRECT_H
#define DATA_PROXY_SLASH_REDIRECT_H

#include "data/http/middleware.h"

/* Gives Location the visitor's origin if it has the request's host, the server's port, and the request's path
 * plus a slash. Runs before the response hooks, so a rule for Location sees the original and takes precedence. */
void slash_redirect_repair(struct http_exchange *x, struct http_response *response);

#endif
