/* Query parameters lie within the input, decoding never makes one longer, and a masked target fits its buffer. */
#include "base/bug.h"
#include "http/query.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct span query = span_of(data, size), name, value;
	uint8_t *out = malloc(HTTP_MASKED_SIZE(size) + 1);

	BUG_ON(!out);
	BUG_ON(http_query_mask(query, size, out).n > HTTP_MASKED_SIZE(size));
	while (http_next_parameter(&query, &name, &value)) {
		BUG_ON(name.p < data || span_end(value) > data + size);
		BUG_ON(memchr(name.p, '=', name.n) || memchr(value.p, '&', value.n));
		BUG_ON(http_query_decode(name, out).n > name.n);
		BUG_ON(http_query_decode(value, out).n > value.n);
	}
	free(out);
	return 0;
}
