/* A sample request, described by an operator who wants to know its route. */
#ifndef EXPLAIN_SAMPLE_REQUEST_H
#define EXPLAIN_SAMPLE_REQUEST_H

#include "runtime/match.h"

enum { SAMPLE_HEADERS_SIZE = 8192 };

struct sample_request {
	struct span name;   /* the host, as written */
	struct span target; /* path and query; may be empty */
	struct http_request request;
	struct addr client;
	bool has_client;
	struct http_head head;
	uint8_t bytes[SAMPLE_HEADERS_SIZE];
};

/* Parses "NAME[/PATH][?QUERY] [method=M] [client=IP] [header=NAME:VALUE]...". The result points
 * into `text`. Returns NULL, or a static error message. */
const char *sample_request_parse(const char *text, struct sample_request *ret);

/* Returns the input for route_find(). `host` is the normalised name. */
struct match_input sample_request_input(const struct sample_request *s, struct span host);

#endif
