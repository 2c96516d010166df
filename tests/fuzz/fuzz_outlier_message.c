/* outlier/message: a valid query or reply survives a round trip, and its host is safe in a header. */
#include "base/bug.h"
#include "outlier/message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { UNUSED_AT = 23, UNUSED_BYTES = 7, CONSTANT_FLAG = 16 }; /* in a reply */

/* The second byte has the flags, of which a reader drops the unknown ones. */
static void check_equal(
	const struct wire_writer *w, const uint8_t *data, size_t size, bool is_reply)
{
	size_t n = wire_written(w);

	BUG_ON(w->failed || n > size || w->start[1] & ~(data[1] | (is_reply ? CONSTANT_FLAG : 0)));
	for (size_t i = 2; i < n; i++)
		BUG_ON(w->start[i] !=
			(is_reply && i >= UNUSED_AT && i < UNUSED_AT + UNUSED_BYTES ? 0 : data[i]));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t again[OUTLIER_MESSAGE_MAX];
	struct outlier_query query;
	struct outlier_reply reply;
	struct wire_writer w;

	if (outlier_query_read(span_of(data, size), &query)) {
		BUG_ON(strpbrk(query.host, " \r\n") != NULL);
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
