/* The proxy's part of a request for a `files` route. It finds the path within the folder, and tells
 * aegislb-files what this request may get (files/protocol.h). */
#ifndef DATA_HTTP_FOLDER_H
#define DATA_HTTP_FOLDER_H

#include "data/http/exchange.h"

struct http_response;

/* Returns false after refusing the request. */
bool http_folder_admit(struct http_exchange *x, struct span head);

/* Returns the most that http_folder_put_start() writes, apart from what it copies from the request's target. */
size_t http_folder_start_room(const struct http_exchange *x);

/* Writes the target, the rest of the request line and the route's headers, for an admitted request. */
void http_folder_put_start(struct http_exchange *x, struct span head, struct wire_writer *w);

/* Tests whether aegislb-files needs a request header. It gets no others, such as cookies. */
bool http_folder_needs_header(struct span name);

/* Takes from a response of aegislb-files what is meant only for the proxy, and marks a private one. */
void http_folder_edit_response(struct http_exchange *x, struct http_response *response);

#endif
