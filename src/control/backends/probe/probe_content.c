#include "config-build.h"

#include "control/backends/probe/probe_content_internal.h"

#include <stdlib.h>

struct probe_content *probe_content_new(void)
{
	struct probe_content *c = malloc(sizeof(*c));

	if (!c)
		return NULL;
	memset(c, 0, offsetof(struct probe_content, bytes));
	c->framing.kind = HTTP_BODY_CLOSE;
	c->chunked.padded = true;
	return c;
}

static void search(struct probe_content *c, struct span wanted, struct span data)
{
	size_t limit = PROBE_CONTENT_MAX, from = c->n > wanted.n ? c->n - wanted.n : 0, n;

	if (c->framing.kind == HTTP_BODY_LENGTH && c->framing.length < limit)
		limit = (size_t)c->framing.length;
	n = data.n < limit - c->n ? data.n : limit - c->n;
	memcpy(c->bytes + c->n, data.p, n);
	c->n += n;
	c->found = memmem(c->bytes + from, c->n - from, wanted.p, wanted.n) != NULL;
	c->done = c->found || c->n == limit;
}

struct span probe_content_feed(struct probe_content *c, struct span wanted, struct span in)
{
	c->done |= c->framing.kind == HTTP_BODY_NONE;
	while (!c->done && in.n > 0) {
		enum http_chunked_status status = HTTP_CHUNKED_DATA;
		struct span data = in;

		if (c->framing.kind == HTTP_BODY_CHUNKED)
			status = http_chunked_next(&c->chunked, &in, &data);
		else
			in.n = 0;
		if (status == HTTP_CHUNKED_MORE)
			break;
		if (status == HTTP_CHUNKED_DATA)
			search(c, wanted, data);
		else
			c->done = true;
	}
	return in;
}
