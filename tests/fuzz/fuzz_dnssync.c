/* lib/dnssync: a decoded status encodes to the same meaning, and a mark written into any comment can be
 * read again, fits the provider's limit and keeps the start of the other text. */
#include "base/bug.h"
#include "dnssync/mark.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_status(struct span value)
{
	uint8_t buf[DNSSYNC_STATUS_BYTES_MAX], again[DNSSYNC_STATUS_BYTES_MAX];
	struct dnssync_status s;
	struct span encoded;

	if (!dnssync_status_decode(value, &s))
		return;
	encoded = dnssync_status_encode(&s, buf);
	BUG_ON(encoded.n > value.n || !dnssync_status_decode(encoded, &s));
	BUG_ON(!span_eq(dnssync_status_encode(&s, again), encoded));
}

static size_t characters(const char *text)
{
	size_t n = 0;

	for (; *text; text++)
		n += (*text & 0xc0) != 0x80;
	return n;
}

static void check_mark(const char old[DNSSYNC_COMMENT_SIZE])
{
	struct dnssync_mark mark = {0x1a2b3c4d, 17, "lb-01"}, found;
	const char *old_rest = dnssync_mark_read(old, &mark), *rest;
	char comment[DNSSYNC_COMMENT_SIZE];

	memcpy(comment, old, sizeof(comment));
	dnssync_mark_write(comment, &mark);
	rest = dnssync_mark_read(comment, &found);
	BUG_ON(!rest || found.cluster != mark.cluster || found.heartbeat != mark.heartbeat);
	BUG_ON(strcmp(found.node, mark.node) != 0);
	BUG_ON(characters(old) <= 100 && characters(comment) > 100);
	old_rest = old_rest ? old_rest : old + strspn(old, "; ");
	BUG_ON(strncmp(rest, old_rest, strlen(rest)) != 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char comment[DNSSYNC_COMMENT_SIZE] = "";

	check_status(span_of(data, size));
	if (size > 0)
		memcpy(comment, data, size < sizeof(comment) ? size : sizeof(comment) - 1);
	check_mark(comment);
	return 0;
}
