/* data/middleware/compress/etag: a restored value never grows, and a marked tag comes back as it was issued. */
#include "base/bug.h"
#include "data/middleware/compress/etag.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct span value = span_of(data, size);
	uint8_t *marked = malloc(size + ETAG_GROWTH), *restored = malloc(size + 1);
	size_t n;

	BUG_ON(!marked || !restored);
	n = etag_restore(value, restored);
	BUG_ON(n > size || (n == size && !span_eq(span_of(restored, n), value)));
	BUG_ON(n < size && !etag_may_be_changed(value));
	BUG_ON(etag_find(value, value) != ETAG_AS_ISSUED);
	etag_find(value, span_str("\"x\""));
	n = etag_mark(value, marked);
	if (n > 0) {
		BUG_ON(etag_find(span_of(marked, n), value) != ETAG_MARKED);
		n = etag_restore(span_of(marked, n), restored);
		BUG_ON(data[0] == '"' && !span_eq(span_of(restored, n), value));
	}
	free(marked);
	free(restored);
	return 0;
}
