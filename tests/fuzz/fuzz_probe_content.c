/* The content search of a health check gives the same result however its input is split. */
#include "base/bug.h"
#include "control/backends/probe/probe_content_internal.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool finds(struct span in, enum http_body_kind kind, size_t step)
{
	struct probe_content *c = probe_content_new();
	size_t kept = 0;
	bool found;

	BUG_ON(!c);
	c->framing = (struct http_body){kind, in.n / 2 + 1};
	for (size_t at = 0; at < in.n && !c->done; at += step)
		kept = probe_content_feed(
			c, span_str("aab"), span_of(in.p + at - kept, kept + step))
			       .n;
	found = c->found;
	free(c);
	return found;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct span in = span_of(data, size);

	for (enum http_body_kind kind = HTTP_BODY_NONE; kind <= HTTP_BODY_CLOSE; kind++)
		BUG_ON(finds(in, kind, 1) != finds(in, kind, size));
	return 0;
}
