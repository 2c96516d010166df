/* Any bytes can be restored as token buckets or offense counts, and the tables stay usable. */
#include "base/bug.h"
#include "control/security/bans/window.h"
#include "ratelimit/sources.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct mono now = {1000000000};
	struct sources *sources = sources_new(100);
	struct windows *windows = windows_new();

	BUG_ON(!sources || !windows);
	sources_restore(sources, span_of(data, size));
	BUG_ON(sources_count(sources) != 0);
	windows_restore(windows, span_of(data, size), now);
	BUG_ON(windows_add(windows, 1, 1000, now, (struct window_total){1, true}).offenses == 0);
	sources_free(sources);
	free(windows);
	return 0;
}
