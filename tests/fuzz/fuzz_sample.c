/* Any description of a request gives an error, or headers that lie within the sample. */
#include "base/bug.h"
#include "explain/sample_request.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = strndup(size > 0 ? (const char *)data : "", size);
	struct sample_request s;

	BUG_ON(!text);
	if (!sample_request_parse(text, &s)) {
		BUG_ON(s.request.path.n + s.request.query.n != s.target.n);
		BUG_ON(s.head.len > sizeof(s.bytes));
		for (size_t i = 0; i < s.head.n_fields; i++)
			BUG_ON((size_t)s.head.fields[i].value.at + s.head.fields[i].value.n >
				s.head.len);
	}
	free(text);
	return 0;
}
