/* control/monitoring/member_reports/format: a member's entries are whole, and can be written again. */
#include "base/bug.h"
#include "control/monitoring/member_reports/format.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct span rest = span_of(data, size), written;
	struct report_entry e, again;

	while (report_next(&rest, &e)) {
		struct textbuf out = {0};

		report_put(&out, (enum report_kind)e.name[0], e.name + 1, report_value(e.json));
		written = span_of(out.buf, out.len);
		BUG_ON(!out.failed && (!report_next(&written, &again) || written.n > 0 ||
					      !text_eq(again.name, e.name)));
		textbuf_release(&out);
	}
	return 0;
}
