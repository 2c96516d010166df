/* Parses a request that the proxy sends to aegislb-files (files/protocol.h). Pure. */
#ifndef FILES_REQUEST_H
#define FILES_REQUEST_H

#include "http/head.h"

/* The spans point into the head, or into the parser's `joined`. The `p` of an absent header is NULL. */
struct files_request {
	bool is_head;
	bool is_last; /* a body or other bytes follow, so the connection must close */
	struct span path;

	/* From the route */
	uint64_t max_age_s, may;
	struct span redirect, fallback, listing, protected_index, exact;

	/* From the client */
	struct span accept, range, if_range;
	struct span if_match, if_none_match, if_modified_since, if_unmodified_since;
};

/* Parses all bytes that have arrived. Fills *ret on HTTP_HEAD_DONE. The lines of a repeated header become one list
 * in `joined`. */
enum http_head_status files_request_parse(
	struct span bytes, uint8_t joined[HTTP_HEAD_MAX], struct files_request *ret);

#endif
