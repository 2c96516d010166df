/* HTTP requests through libcurl, with bounded time and size. Redirects are not followed. */
#ifndef ACME_HTTP_H
#define ACME_HTTP_H

#include "acme/channel.h"

enum { HTTP_SHOWN_URL_SIZE = 256 }; /* for a redacted URL in a message */

struct http_request {
	const char *method, *url;
	const char *content_type, *body; /* both or neither */
	const char *bearer;		 /* optional */
	const char *ca_file;		 /* NULL: the system's roots */
	bool allow_plain;		 /* accept an http URL */
	unsigned seconds, body_mib; /* limits for the request and its response; 0: 60 s, 1 MiB */
};

/* Start with a zeroed response. A request releases the previous content. */
struct http_response {
	long status;
	char *body; /* NUL-terminated */
	size_t size;
	json_t *json;		/* NULL if the body is not JSON */
	char *location, *nonce; /* NULL if absent */
	unsigned retry_after;	/* seconds, or 0 */
};

#define AUTO_RESPONSE __attribute__((cleanup(http_response_clear))) struct http_response

void http_response_clear(struct http_response *response);

/* Returns the body of an error response as its cause, borrowed, or a stand-in for an empty body or
 * an HTML page. */
const char *http_response_cause(const struct http_response *response);

/* Keeps connections open between requests. */
struct http;

struct http *http_new(struct channel *ch);
void http_free(struct http *http);

/* Returns true if a complete response arrived, whatever its status. */
bool http_send(
	struct http *http, const struct http_request *request, struct http_response *response);

#endif
