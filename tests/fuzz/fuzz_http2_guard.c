/* src/data/mux/guard: the charge for input does not depend on how reads divide it. */
#include "base/bug.h"
#include "data/mux/guard.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct mono now = {1};
	struct mux_guard whole, split;

	mux_guard_init(&whole, now);
	mux_guard_init(&split, now);
	mux_guard_input(&whole, span_of(data, size), now);
	for (size_t i = 0; i < size; i++)
		mux_guard_input(&split, span_of(data + i, 1), now);
	BUG_ON(whole.frames != split.frames || whole.payload_left != split.payload_left);
	BUG_ON((size_t)(MUX_GUARD_BURST - whole.frames) > size / HTTP2_FRAME_HEADER);
	return 0;
}
