#include "dnssync/status.h"

#include <criterion/criterion.h>

static const struct dnssync_status status = {.lacks_certificate = true,
	.stopping_s = 30,
	.addresses = {{{{[10] = 0xff, 0xff, 203, 0, 113, 11}}, 443, true}},
	.n_addresses = 1,
	.names_digest = 0x1112131415161718,
	.records_digest = 0x2122232425262728,
	.pass = 0x31323334,
	.heartbeat = 0x41424344};

static const char bytes[] = "\x01\x02\x1e"
			    "\x11\x12\x13\x14\x15\x16\x17\x18"
			    "\x21\x22\x23\x24\x25\x26\x27\x28"
			    "\x31\x32\x33\x34"
			    "\x41\x42\x43\x44"
			    "\x01"
			    "\0\0\0\0\0\0\0\0\0\0\xff\xff\xcb\0\x71\x0b"
			    "\x01\xbb\x01";

enum { LENGTH = sizeof(bytes) - 1, COUNT_AT = 27 };

Test(status, has_the_documented_format)
{
	uint8_t buf[DNSSYNC_STATUS_BYTES_MAX];

	cr_expect(span_eq(dnssync_status_encode(&status, buf), span_of(bytes, LENGTH)));
}

Test(status, bytes_after_the_last_field_are_skipped)
{
	uint8_t buf[DNSSYNC_STATUS_BYTES_MAX];
	struct dnssync_status s;

	cr_assert(dnssync_status_decode(span_of(bytes, LENGTH + 1), &s));
	cr_expect(span_eq(dnssync_status_encode(&s, buf), span_of(bytes, LENGTH)));
}

Test(status, a_truncated_one_is_refused)
{
	struct dnssync_status s;

	for (size_t n = 0; n < LENGTH; n++)
		cr_expect_not(dnssync_status_decode(span_of(bytes, n), &s), "%zu bytes", n);
}

Test(status, another_version_is_refused)
{
	uint8_t buf[LENGTH];
	struct dnssync_status s;

	memcpy(buf, bytes, LENGTH);
	buf[0] = 2;
	cr_expect_not(dnssync_status_decode(span_of(buf, LENGTH), &s));
}

Test(status, has_at_most_eight_addresses)
{
	struct dnssync_status s = {.is_closed = true, .n_addresses = DNSSYNC_PUBLIC_MAX}, found;
	uint8_t buf[2 * DNSSYNC_STATUS_BYTES_MAX] = {0};

	cr_assert(dnssync_status_decode(dnssync_status_encode(&s, buf), &found));
	cr_expect(found.is_closed && found.n_addresses == DNSSYNC_PUBLIC_MAX);
	buf[COUNT_AT]++;
	cr_expect_not(dnssync_status_decode(span_of(buf, sizeof(buf)), &found));
}
