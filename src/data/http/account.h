/* Counters and access records for HTTP. Each request gets a record, and so does a connection
 * without requests. */
#ifndef DATA_HTTP_ACCOUNT_H
#define DATA_HTTP_ACCOUNT_H

#include "data/http/exchange.h"

/* Count bytes from and to the client connection. */
void http_account_read(struct http_conn *c, size_t n);
void http_account_sent(struct http_conn *c, size_t n);

/* Counts response bytes. */
void http_account_response(struct http_exchange *x, size_t n);

/* Counts request body or tunnel bytes. */
void http_account_body(struct http_exchange *x, size_t n);

/* Counts a request and saves its log fields. `bytes` starts with the head. */
void http_account_request(struct http_exchange *x, struct span bytes);

/* Saves what is known of an invalid or incomplete head. */
void http_account_bad_head(struct http_exchange *x, struct span bytes);

/* Keeps the X-Request-Id among the header lines that were written for a server, for the access log. */
void http_account_request_id(struct http_exchange *x, struct span head);

/* Count a request joining its backend, and reaching a server on a new or a pooled connection. */
void http_account_backend_opened(struct http_exchange *x);
void http_account_server_opened(struct http_exchange *x);
void http_account_server_reused(struct http_exchange *x);

/* Records the arrival of the response head. */
void http_account_first_byte(struct http_exchange *x);

/* Counts and logs the end of a request, from x->status and x->reason. */
void http_account_end(struct http_exchange *x);

/* Counts the end of a connection. The socket must still be open. */
void http_account_close(struct http_conn *c, enum end_reason reason);

/* Counts the end of an exchange at its backend and server only, as for a subrequest. */
void http_account_upstream_end(struct http_exchange *x);

/* Ends the session at the backend for which a request has waited, because it now goes elsewhere. */
void http_account_backend_left(struct http_exchange *x);

/* Tests whether the request claims to be one of aegislb's test requests. */
bool http_has_test_agent(const struct http_exchange *x, struct span bytes);

#endif
