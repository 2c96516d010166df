/* Connections of the status HTTP server. Each serves one request within WEB_TIMEOUT_MS.
 *
 * Large bodies are generated one chunk per loop iteration, so that heartbeats and checks stay on
 * time. A body up to WEB_BUFFERED_MAX bytes is sent with its length. A larger one is streamed,
 * and the timeout then applies to each chunk. */
#ifndef CONTROL_WEB_CONNECTION_H
#define CONTROL_WEB_CONNECTION_H

#include "base/list.h"
#include "base/span.h"
#include "http/request.h"
#include "net/addr.h"
#include "textbuf/textbuf.h"

#include <event2/event.h>
#include <stdbool.h>

enum {
	WEB_TIMEOUT_MS = 10000,
	WEB_LINGER_MS = 1000,
	WEB_HEAD_MAX = 8192,
	WEB_CHUNK_BYTES = 16384,
	WEB_BUFFERED_MAX = 262144,
};

/* Valid during the `respond` callback. */
struct web_request {
	enum http_method method;
	struct span path, query;     /* the query has its '?' */
	struct span authority, host; /* with and without the port */
	struct addr client;
	const struct http_head *head;
	struct span bytes; /* of the head */
};

struct web_response {
	unsigned code;
	const char *type;	/* Content-Type */
	const char *fields;	/* extra headers, each ending with CRLF, or NULL */
	unsigned retry_after_s; /* 0: no Retry-After header */
	struct textbuf body;
	/* Appends to `body` and returns false at the end. Optional; not called for HEAD. */
	bool (*more)(void *state, struct textbuf *body);
	void *state; /* for `more`; the connection frees it */
};

/* Returns the first value of a header, or an empty span. */
struct span web_header(const struct web_request *q, const char *name);

/* Tests whether `text` starts with `prefix`, and only then sets *ret_rest. */
bool web_strip_prefix(struct span text, const char *prefix, struct span *ret_rest);

void web_respond_text(struct web_response *a, unsigned code, const char *text);

/* Holds the response back after the `respond` callback returns. If the connection ends before
 * web_response_send(), it calls `cancel` and the response is freed. */
void web_response_defer(struct web_response *a, void (*cancel)(void *arg), void *arg);

/* Sends a deferred response. It may free the response and its `state`. */
void web_response_send(struct web_response *a);

struct web_connections {
	struct event_base *base;
	struct list open, refused; /* oldest first */
	unsigned n;
	struct list waiting; /* to generate their next chunk */
	struct event *turn;
	void (*respond)(void *arg, const struct web_request *q, struct web_response *ret);
	void *arg;
};

/* Initializes the set, once base, `respond` and arg are filled in. Returns false if out of
 * memory. */
bool web_connections_init(struct web_connections *connections);

/* Takes ownership of `fd`. With `refused`, the client gets 403. */
void web_connection_begin(
	struct web_connections *connections, int fd, const struct addr *client, bool refused);

/* Closes the oldest connection of the first class that has one: refused, finished, without a
 * request, streaming. Returns false if there is none. */
bool web_connections_make_room(struct web_connections *connections);
void web_connections_release(struct web_connections *connections);

#endif
