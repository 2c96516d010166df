/* Reads parts of a request for middleware. `head` is the request head that x->head indexes. */
#ifndef DATA_MIDDLEWARE_VARIABLES_H
#define DATA_MIDDLEWARE_VARIABLES_H

#include "data/http/middleware.h"

/* Returns the first value of a header as earlier middleware left it, or a NULL span. The result is
 * valid until the next edit of the request. */
struct span request_header(const struct http_exchange *x, struct span head, struct span name);

/* Returns the current path, without leading slashes that are not forwarded. */
static inline struct span request_path(const struct http_exchange *x)
{
	return span_of(x->request.path.p + x->extra_slashes, x->request.path.n - x->extra_slashes);
}

/* Writes the URL that the client used, but with `path`. */
void request_write_url(
	struct wire_writer *w, struct http_exchange *x, struct span head, struct span path);

/* Expands a template into the loop's scratch buffer. Nothing is decoded, so the result is valid
 * header text. Returns a NULL span if it does not fit. */
struct span request_expand(struct http_exchange *x, struct span head,
	const struct config_template *template, unsigned status);

/* Returns the balancer_hash() of an expanded template, or 0 if all its variables are empty. */
uint64_t request_hash_key(
	struct http_exchange *x, struct span head, const struct config_template *key);

/* Expands a template for a Location header. The client's text cannot lead to another site. */
struct span request_expand_location(struct http_exchange *x, struct span head,
	const struct config_template *template, unsigned status);

/* Returns the host or header value that a limit counts by, or a NULL span for the client's address.
 * The server then gets no other value of that header. The result is valid until the next edit. */
struct span request_limit_key(struct http_exchange *x, struct span head,
	const struct config_request_limit *limit, char host[HOSTNAME_SIZE]);

/* Returns a hash that identifies a limit in a group of the request's chain across reloads and upgrades. */
uint64_t request_limit_scope(const struct http_exchange *x, const struct config_middleware *m,
	const struct config_rate_limit *limit);

#endif
