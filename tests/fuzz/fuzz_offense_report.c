/* control/security/bans/report: an accepted message encodes to the same bytes. */
#include "base/bug.h"
#include "control/security/bans/report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct client_offenses entries[REPORT_ENTRIES];
	size_t n = offense_report_decode(span_of(data, size), entries);
	uint8_t buf[REPORT_BYTES];

	BUG_ON(n > 0 && !span_eq(offense_report_encode(entries, n, buf), span_of(data, size)));
	return 0;
}
