/* Searches the start of a response for the content that a health check expects. */
#ifndef CONTROL_BACKENDS_PROBE_PROBE_CONTENT_INTERNAL_H
#define CONTROL_BACKENDS_PROBE_PROBE_CONTENT_INTERNAL_H

#include "http/body.h"
#include "http/chunked.h"

enum { PROBE_CONTENT_MAX = 64 << 10 };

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
