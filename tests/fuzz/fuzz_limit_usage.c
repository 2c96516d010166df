/* Any sequence of rate limit usage pages is read within bounds, and survives a round trip. */
#include "base/bug.h"
#include "ratelimit/usage.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void on_more(void *arg, uint32_t limit, uint64_t key, uint32_t n)
{
	unsigned *calls = arg;

	(void)limit;
	BUG_ON(key == 0 || n == 0);
	BUG_ON(++*calls > USAGE_PAGE_ENTRIES);
}

static void write_and_read(struct usage *l, unsigned page)
{
	struct usage copy = {0};
	uint8_t value[USAGE_PAGE_BYTES];
	size_t n = usage_write(l, page, value);
	unsigned calls = 0;

	BUG_ON(!usage_read(&copy, page, span_of(value, n), on_more, &calls));
	for (unsigned i = 0; i < USAGE_ENTRIES; i++)
		BUG_ON(copy.entries[i].key != 0 &&
			(copy.entries[i].key != l->entries[i].key ||
				copy.entries[i].total != l->entries[i].total));
}

/* Each page is preceded by one byte for its number and one for its length. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct usage l = {0};

	while (size >= 2) {
		unsigned page = data[0] % USAGE_PAGES, calls = 0;
		size_t n = data[1] < size - 2 ? data[1] : size - 2;

		if (usage_read(&l, page, span_of(data + 2, n), on_more, &calls))
			write_and_read(&l, page);
		data += 2 + n;
		size -= 2 + n;
	}
	return 0;
}
