/* Any bytes can be restored as token buckets or offense counts, and the tables stay usable. */
#include "base/bug.h"
#include "base/wire.h"
#include "control/security/bans/window.h"
#include "ratelimit/sources.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct sources_limit one = {.max_connections = 1};
	const struct mono now = {1000000000};
	struct sources *sources = sources_new(100);
	struct windows *windows = windows_new();

	BUG_ON(!sources || !windows);
	sources_restore(sources, span_of(data, size));
	/* A restored source has no open connection. Each entry starts with the source's hash. */
	for (size_t at = 4; at + 16 <= size; at += 16) {
		struct wire_reader r = wire_read(span_of(data + at, 8));
		uint64_t hash = wire_u64(&r);

		BUG_ON(sources_enter(sources, hash, now, &one) != SOURCES_OK);
		sources_leave(sources, hash);
	}
	windows_restore(windows, span_of(data, size), now);
	BUG_ON(windows_add(windows, 1, 1000, now, (struct window_total){1, true}).offenses == 0);
	sources_free(sources);
	free(windows);
	return 0;
}
