#include "data/middleware/compress/etag.h"

#include <criterion/criterion.h>

static const char *converted(size_t (*convert)(struct span, uint8_t *), const char *value)
{
	static uint8_t out[128];

	out[convert(span_str(value), out)] = '\0';
	return (const char *)out;
}

Test(etag, only_one_quoted_tag_is_marked)
{
	static const char *const bad[] = {
		"", "x", "\"", "\"x", "\"x\"y", "\"x\", \"y\"", "w/\"x\""};

	cr_expect_str_eq(converted(etag_mark, "\"x\""), "W/\"x-aegislb\"");
	cr_expect_str_eq(converted(etag_mark, "\"\""), "W/\"-aegislb\"");
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		cr_expect_str_empty(converted(etag_mark, bad[i]), "%s", bad[i]);
}

Test(etag, marked_tags_are_restored_in_place)
{
	static const char *const cases[][2] = {
		{"W/\"x-aegislb\"", "\"x\""},
		{"\"x-aegislb\"", "\"x\""},
		{"W/x-aegislb", "x"},
		{"x-aegislb", "x"},
		{"W/\"x-aegislb-aegislb\"", "\"x-aegislb\""},
		{"W/\"a,b-aegislb\",W/\"c\" , W/\"d\\-aegislb\"", "\"a,b\",W/\"c\" , \"d\\\""},
		{"</W/a-aegislb> (Not [W/\"x-aegislb\"])", "</W/a-aegislb> (Not [\"x\"])"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		cr_expect(etag_may_be_changed(span_str(cases[i][0])), "%s", cases[i][0]);
		cr_expect_str_eq(converted(etag_restore, cases[i][0]), cases[i][1]);
	}
}

Test(etag, other_values_stay)
{
	static const char *const same[] = {"", "*", "\"x\"", "W/\"x\"", "\"x-gzip\"",
		"\"x-aegislb2\"", "\"x-aegislb", "\"a\", x-aegislb", "(<urn:x-aegislb>)",
		"Wed, 01 Jan 2025 00:00:00 GMT"};

	for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++)
		cr_expect_str_eq(converted(etag_restore, same[i]), same[i]);
}

static enum etag_form find(const char *list, const char *tag)
{
	return etag_find(span_str(list), span_str(tag));
}

Test(etag, the_issued_form_precedes_the_marked_and_then_the_weakened)
{
	cr_expect_eq(find("W/\"x\", W/\"x-aegislb\", \"x\"", "\"x\""), ETAG_AS_ISSUED);
	cr_expect_eq(find("W/\"x-aegislb\", W/\"x\"", "\"x\""), ETAG_MARKED);
	cr_expect_eq(find("W/\"y-aegislb\", W/\"x\"", "\"x\""), ETAG_WEAKENED);
	cr_expect_eq(find("W/\"x\"", "W/\"x\""), ETAG_AS_ISSUED);
	cr_expect_eq(find("W/\"y-aegislb\"", "\"x\""), ETAG_AS_ISSUED);
}
