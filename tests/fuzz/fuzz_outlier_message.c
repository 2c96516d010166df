/* outlier/message: a valid query or reply survives a round trip, and its host is safe in a header. */
#include "base/bug.h"
#include "outlier/message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The second byte has the flags, of which a reader drops the unknown ones. */
static void check_equal(const struct wire_writer *w, const uint8_t *data, size_t size)
{
	size_t n = wire_written(w);

	BUG_ON(w->failed || n > size || w->start[1] & ~data[1]);
	BUG_ON(!span_eq(span_of(w->start + 2, n - 2), span_of(data + 2, n - 2)));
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
		check_equal(&w, data, size);
	}
	if (outlier_reply_read(span_of(data, size), &reply)) {
		w = wire_write(again, sizeof(again));
		outlier_reply_write(&w, &reply);
		check_equal(&w, data, size);
	}
	return 0;
}
