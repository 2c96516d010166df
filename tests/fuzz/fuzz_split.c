/* ctl/cluster/split: any text can be divided, and a text without local settings stays as it is. */
#include "base/bug.h"
#include "ctl/cluster/split.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct textbuf local = {0}, shared = {0};
	struct span text = size > 0 ? span_of(data, size) : span_str("");

	split_configuration(text, &local, &shared);
	BUG_ON(shared.len > size);
	BUG_ON(local.len == 0 && !span_eq(span_of(shared.buf, shared.len), text));
	textbuf_release(&local);
	textbuf_release(&shared);
	return 0;
}
