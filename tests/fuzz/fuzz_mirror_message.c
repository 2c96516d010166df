/* Any replication message is read within bounds, and an accepted one survives a round trip. */
#include "base/bug.h"
#include "mirror/message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_details(struct span bytes)
{
	uint8_t again[MIRROR_DETAILS_MAX];
	struct mirror_details d;
	size_t n;

	BUG_ON(!mirror_details_decode(bytes, &d));
	n = mirror_details_encode(&d, again);
	BUG_ON(n > bytes.n || memcmp(again, bytes.p, n) != 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t first[MIRROR_MESSAGE_MAX], second[MIRROR_MESSAGE_MAX];
	struct mirror_message m, copy;
	size_t n;

	if (!mirror_message_decode(span_of(data, size), &m))
		return 0;
	if (m.type == MIRROR_UPDATE)
		check_details(m.details);
	n = mirror_message_encode(&m, first);
	BUG_ON(!mirror_message_decode(span_of(first, n), &copy) || copy.id != m.id);
	BUG_ON(mirror_message_encode(&copy, second) != n || memcmp(first, second, n) != 0);
	return 0;
}
