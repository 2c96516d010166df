#include "http/field.h"

#include "http/bytes.h"

#include <criterion/criterion.h>
#include <ctype.h>

static void expect_only_case_variants(const char *name, enum http_field_id id)
{
	size_t n = strlen(name);
	uint8_t changed[32];

	for (size_t i = 0; i < n * 256; i++) {
		size_t at = i / 256;
		bool is_same = http_lower((uint8_t)i) == (uint8_t)name[at];
		bool is_disguise = name[at] == '-' && !is_same && !isalnum((uint8_t)i);

		memcpy(changed, name, n + 1);
		changed[at] = (uint8_t)i;
		if ((http_field_id(span_of(changed, n)) == id) != is_same)
			cr_assert_fail("%s with byte %#x at %zu", name, changed[at], at);
		if (http_field_is_disguised(span_of(changed, n)) != is_disguise)
			cr_assert_fail("%s disguised by byte %#x at %zu", name, changed[at], at);
	}
}

Test(field, a_known_name_matches_in_any_case_and_with_no_other_change)
{
	expect_only_case_variants("te", HTTP_TE);
	expect_only_case_variants("forwarded", HTTP_FORWARDED);
	expect_only_case_variants("http2-settings", HTTP_HTTP2_SETTINGS);
	expect_only_case_variants("content-encoding", HTTP_CONTENT_ENCODING);
	expect_only_case_variants("transfer-encoding", HTTP_TRANSFER_ENCODING);
	expect_only_case_variants("strict-transport-security", HTTP_STRICT_TRANSPORT_SECURITY);
}
