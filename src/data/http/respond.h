/* Responses that this node generates itself. Each function runs the response hooks and writes the
 * whole response to x->out. If memory runs out, x->status stays 0 and the request is aborted. */
#ifndef DATA_HTTP_RESPOND_H
#define DATA_HTTP_RESPOND_H

#include "data/http/exchange.h"

struct http_default_header {
	const char *name, *value;
};

struct http_local_response {
	unsigned status;
	const char *type; /* Content-Type; NULL: none */
	struct span body;
	bool borrows_body;	 /* the body lives as long as the exchange and is not copied */
	struct span location[5]; /* concatenated into Location */
	struct http_default_header headers[2]; /* defaults; entries without a value are skipped */
	const struct http_edits *edits;	       /* further headers; may be NULL */
};

void http_respond(struct http_exchange *x, const struct http_local_response *a);

/* Responds with a one-line text body that states the status and, unless it is NULL, `why`. */
void http_respond_text(
	struct http_exchange *x, const struct http_local_response *head, const char *why);

/* Refuses the method with 405. `methods` is the Allow header; NULL lists all that are forwarded. */
void http_respond_not_allowed(struct http_exchange *x, const char *methods, const char *why);

/* Responds with 429 and a Retry-After that covers `wait_us`. */
void http_respond_too_many(struct http_exchange *x, enum end_reason reason, uint64_t wait_us);

/* Respond for the routes that have no backend: a redirect, a fixed body, or a health status. */
void http_respond_redirect(struct http_exchange *x, const struct config_redirect *to);
void http_respond_fixed(struct http_exchange *x, const struct config_respond *with);
void http_respond_health(struct http_exchange *x, const struct config_respond *of);

/* Responds to an OPTIONS request that must not be forwarded. */
void http_respond_options(struct http_exchange *x);

/* Returns the Strict-Transport-Security value of the request's site or listener, or NULL. */
const char *http_hsts(const struct http_exchange *x);

/* Writes that header, unless the edits add one. */
void http_put_hsts(
	struct wire_writer *w, const struct http_exchange *x, const struct http_edits *edits);

/* Turns 301 and 302 into 308 and 307 unless the method is GET or HEAD, so that the client repeats
 * the method and the body. */
unsigned http_redirect_status(const struct http_request *r, unsigned status);

#endif
