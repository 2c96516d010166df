/* Searches the start of a response for the content that a health check expects. */
#ifndef CONTROL_BACKENDS_HEALTH_PROBE_CONTENT_INTERNAL_H
#define CONTROL_BACKENDS_HEALTH_PROBE_CONTENT_INTERNAL_H

#include "http/body.h"
#include "http/chunked.h"

enum { PROBE_CONTENT_MAX = 64 << 10 };

/* What the head of a response shows of its page. */
struct probe_page {
	uint32_t type;	 /* a hash of Content-Type */
	uint64_t length; /* 0 without Content-Length */
};

/* Records a response header if it describes the page. */
void probe_page_add_header(struct probe_page *page, struct span name, struct span value);

struct probe_content {
	struct http_body framing; /* HTTP_BODY_CLOSE (none) until the owner sets it */
	struct http_chunked chunked;
	bool found;
	bool done; /* found, or there is nothing more to search */
	size_t n;
	uint8_t bytes[PROBE_CONTENT_MAX];
};

/* Returns NULL if out of memory. Release with free(). */
struct probe_content *probe_content_new(void);

/* Searches further bytes for the non-empty `wanted`. Returns the unused end of `in`, an incomplete
 * line of the chunked coding, which the next call must start with. */
struct span probe_content_feed(struct probe_content *c, struct span wanted, struct span in);

#endif
