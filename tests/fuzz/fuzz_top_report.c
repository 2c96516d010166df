/* top/report: a member's rows are printable, and can be encoded and read again. */
#include "base/bug.h"
#include "top/report.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_printable(const char *text)
{
	for (; *text; text++)
		BUG_ON(*text <= ' ' || *text > '~');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct top_report r = {0};
	uint8_t *bytes;
	size_t n;

	top_report_read(&r, span_of(data, size));
	for (size_t i = 0; i < r.n; i++) {
		check_printable(r.rows[i].host);
		check_printable(r.rows[i].name);
	}
	bytes = top_report_finish(&r, 2, &n);
	BUG_ON(!top_report_read(&r, span_of(bytes, n)) || r.n > (size_t)2 * TOP_LISTS);
	top_report_release(&r);
	free(bytes);
	return 0;
}
