/* proxyproto/hop_header: a valid header survives a round trip, and each of its prefixes is incomplete. */
#include "base/bug.h"
#include "proxyproto/hop_header.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t again[HOP_HEADER_MAX];
	struct hop_header h;
	int n = hop_header_parse(span_of(data, size), &h);

	if (n <= 0)
		return 0;
	BUG_ON((size_t)n > size);
	BUG_ON(hop_header_write(&h, again) != (size_t)n || again[1] != (data[1] | HOP_HAS_TERMS));
	again[1] = data[1];
	BUG_ON(!span_eq(span_of(again, (size_t)n), span_of(data, (size_t)n)));
	for (size_t i = 0; i < (size_t)n; i++)
		BUG_ON(hop_header_parse(span_of(data, i), &h) != 0);
	return 0;
}
