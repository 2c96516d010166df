/* A server can respond without reading a request's body. It then takes that body for the start of the next request
 * on the connection, and its error page may quote it to another client. This module remembers enough of a body to
 * recognize such a page (doc/internals/life-of-a-request.md#unread-request-bodies). Pure; any thread. */
#ifndef DATA_PROXY_UNREAD_BODY_H
#define DATA_PROXY_UNREAD_BODY_H

#include "base/span.h"

enum { UNREAD_BODY_TAIL = 8 };

/* Starts zeroed. */
struct unread_body {
	uint8_t tail
		[UNREAD_BODY_TAIL]; /* the end of the body; empty if no page can quote it before a method */
	uint8_t n_tail;
	bool has_bytes;
	bool has_line; /* a server would reject this first line by itself */
};

/* Notes the next bytes of the body, as they were sent to the server. */
void unread_body_add(struct unread_body *b, struct span bytes);

/* Searches a text for the end of the body, directly followed by the next request's method. Bytes other than letters
 * and digits may be escaped. Returns the position of that method, or NULL. */
const uint8_t *unread_body_find(const struct unread_body *b, struct span method, struct span text);

#endif
