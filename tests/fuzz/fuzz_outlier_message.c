/* outlier/message: a valid query or reply survives a round trip, and its page is safe in a request. */
#include "base/bug.h"
#include "outlier/message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { UNUSED_AT = 29, CONSTANT_FLAG = 16 }; /* in a reply */

/* The second byte has the flags, of which a reader drops the unknown ones. */
static void check_equal(
	const struct wire_writer *w, const uint8_t *data, size_t size, bool is_reply)
{
	size_t n = wire_written(w) - (!is_reply && wire_written(w) == size + 1); /* no path */

	BUG_ON(w->failed || n > size || w->start[1] & ~(data[1] | (is_reply ? CONSTANT_FLAG : 0)));
	for (size_t i = 2; i < n; i++)
		BUG_ON(w->start[i] != (is_reply && i == UNUSED_AT ? 0 : data[i]));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t again[OUTLIER_MESSAGE_MAX];
	struct outlier_query query;
	struct outlier_reply reply;
	struct wire_writer w;

	if (outlier_query_read(span_of(data, size), &query)) {
		BUG_ON(strpbrk(query.page.host, " \r\n") || strpbrk(query.page.path, " \r\n"));
		w = wire_write(again, sizeof(again));
		outlier_query_write(&w, &query);
		check_equal(&w, data, size, false);
	}
	if (outlier_reply_read(span_of(data, size), &reply)) {
		w = wire_write(again, sizeof(again));
		outlier_reply_write(&w, &reply);
		check_equal(&w, data, size, true);
	}
	return 0;
}
