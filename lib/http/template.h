/* Templates such as "{scheme}://{host}{uri}", whose variables stand for parts of a request.
 * "{NAME|urlencode}" asks for percent-encoding, and "{{" is a literal "{". Pure; any thread. */
#ifndef HTTP_TEMPLATE_H
#define HTTP_TEMPLATE_H

#include "base/span.h"
#include "base/wire.h"

enum http_variable {
	HTTP_VAR_LITERAL,
	HTTP_VAR_CLIENT_IP,
	HTTP_VAR_CLIENT_PORT,
	HTTP_VAR_METHOD,
	HTTP_VAR_SCHEME,
	HTTP_VAR_HOST,
	HTTP_VAR_HOSTNAME,
	HTTP_VAR_PORT,
	HTTP_VAR_PATH,
	HTTP_VAR_QUERY,
	HTTP_VAR_URI,
	HTTP_VAR_URL,
	HTTP_VAR_NODE,
	HTTP_VAR_UUID,
	HTTP_VAR_STATUS,
	/* These take a name after a colon. */
	HTTP_VAR_HEADER,
	HTTP_VAR_COOKIE,
	HTTP_VAR_PARAMETER,
};

struct http_template_part {
	enum http_variable variable;
	bool urlencode;
	bool last;	  /* "{header:NAME|last}": the last element of a comma-separated list */
	struct span text; /* the literal, or the name after the colon */
};

/* Takes the next part off the front of `rest`, which must not be empty. Returns false, and leaves
 * `rest` unchanged, if it starts with an invalid variable. */
bool http_template_next(struct span *rest, struct http_template_part *ret);

/* Writes `text` with all but the unreserved characters percent-encoded. */
void http_urlencode(struct wire_writer *w, struct span text);

/* Returns the length of a URL's scheme and authority as browsers parse them, or 0 if it has none. */
size_t http_origin_length(struct span url);

/* Repairs the URL in `w` if the client's text, which starts at `n_fixed`, has added a scheme or host
 * other than `own_host`, or extended the host. A URL whose fixed text leaves the host to the client,
 * such as "https://" or "https://app-", is not changed. */
void http_location_confine(struct wire_writer *w, size_t n_fixed, struct span own_host);

#endif
