/* A GET request that a middleware sends to a backend on behalf of a client's request. It is an
 * exchange of its own, so it is balanced, retried, pooled and counted like any other. Its response
 * is collected in memory. */
#ifndef DATA_MIDDLEWARE_SUBREQUEST_H
#define DATA_MIDDLEWARE_SUBREQUEST_H

#include "data/http/middleware.h"

/* Zero this struct before use, and do not move it while a request is in progress. */
struct subrequest {
	struct http_exchange *parent, *x;
	void (*done)(struct subrequest *s);
	struct timer timer; /* for the deadline, or to continue after yielding */
	struct mono deadline;
	struct http_buffer *in; /* always empty; container_of(x->in) finds this struct */

	/* The response */
	unsigned status; /* 0: the request failed */
	struct http_buffer *head;
	uint8_t *body;
	size_t body_len;
	bool discards_success_body;
};

/* Makes s->x a copy of the parent's request, including its header edits. The caller may then edit
 * it. `head` must stay valid until subrequest_send() returns. Returns false if out of memory. */
bool subrequest_prepare(struct subrequest *s, struct http_exchange *parent, struct span head);

struct subrequest_target {
	int backend; /* index into config.backends */
	struct span uri;
	uint64_t timeout_ms;
	void (*done)(struct subrequest *s); /* may free the subrequest */
};

/* Sends the request. Returns true if the result is already known. Otherwise `done` is called later. */
bool subrequest_send(struct subrequest *s, struct span head, const struct subrequest_target *to);

/* Iterates over the response's end-to-end headers. *at starts as 0. */
bool subrequest_next_header(
	const struct subrequest *s, size_t *at, struct span *ret_name, struct span *ret_value);

/* Sends the response to the parent's client with this status, adding its headers to `edits`. A
 * successful response stands for an error, so it loses the headers that allow caching. The subrequest must then live
 * as long as the parent. */
void subrequest_relay(struct subrequest *s, unsigned status, struct http_edits *edits);

/* Aborts the request if it is in progress, and frees the response. May be called repeatedly. */
void subrequest_release(struct subrequest *s);

#endif
