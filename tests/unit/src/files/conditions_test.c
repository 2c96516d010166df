#include "files/conditions.h"

#include <criterion/criterion.h>

#define DATE "Tue, 14 Nov 2023 22:13:20 GMT"
#define EARLIER "Tue, 14 Nov 2023 22:13:19 GMT"
#define LATER "Tue, 14 Nov 2023 22:13:21 GMT"
#define TAG "\"6553f100-a\""

enum { MODIFIED = 1700000000, NOW = 1800000000 };

static struct files_selection choose(struct files_request q)
{
	struct files_validators v = files_validators_of(MODIFIED, 10, NULL, NOW);

	return files_select(&q, &v);
}

#define STATUS(...) choose((struct files_request){__VA_ARGS__}).status

Test(files_conditions, validators_depend_on_seconds_and_size)
{
	cr_expect_str_eq(files_validators_of(MODIFIED, 10, NULL, NOW).etag, TAG);
	cr_expect_str_eq(files_validators_of(MODIFIED, 10, NULL, NOW).modified, DATE);
}

Test(files_conditions, a_file_without_a_time_has_no_validator_and_never_matches)
{
	struct files_validators v = files_validators_of(1, 10, NULL, NOW);
	struct files_request q = {.if_modified_since = span_str(""),
		.if_range = span_str(""),
		.range = span_str("bytes=1-")};

	cr_expect(!v.etag[0] && !v.modified[0]);
	cr_expect_eq(files_select(&q, &v).status, 200);
}

Test(files_conditions, only_a_time_that_tells_versions_apart_is_a_validator)
{
	static const struct {
		time_t seconds;
		bool has_tag, has_date;
	} rows[] = {{946684799, false, false}, {946684800, true, true}, {NOW - 3, true, true},
		{NOW - 2, false, false}, {NOW + 2, false, false}, {NOW + 3, true, false}};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct files_validators v = files_validators_of(rows[i].seconds, 10, NULL, NOW);

		cr_expect(!v.etag[0] != rows[i].has_tag && !v.modified[0] != rows[i].has_date,
			"%zu", i);
		cr_expect_str_eq(
			files_validators_of(rows[i].seconds, 10, "\"h\"", NOW).etag, "\"h\"");
	}
}

Test(files_conditions, dates_may_have_the_two_old_formats)
{
	cr_expect_eq(STATUS(.if_modified_since = span_str("Tuesday, 14-Nov-23 22:13:20 GMT")), 304);
	cr_expect_eq(STATUS(.if_modified_since = span_str("Tue Nov 14 22:13:20 2023")), 304);
	cr_expect_eq(STATUS(.if_modified_since = span_str("Tue Nov 14 22:13:20 2023, x")), 200);
	cr_expect_eq(
		STATUS(.if_unmodified_since = span_str("Wednesday, 08-Nov-23 22:13:20 GMT")), 412);
	cr_expect_eq(STATUS(.if_unmodified_since = span_str("Wed Nov  8 22:13:20 2023")), 412);
}

Test(files_conditions, a_date_must_match_exactly_and_a_tag_wins)
{
	cr_expect_eq(STATUS(.if_modified_since = span_str(DATE)), 304);
	cr_expect_eq(STATUS(.if_modified_since = span_str(LATER)), 200);
	cr_expect_eq(
		STATUS(.if_modified_since = span_str(DATE), .if_none_match = span_str("\"x\"")),
		200);
	cr_expect_eq(STATUS(.if_none_match = span_str("\"x\", W/" TAG)), 304);
}

Test(files_conditions, preconditions_need_the_same_file)
{
	cr_expect_eq(STATUS(.if_match = span_str(TAG)), 200);
	cr_expect_eq(STATUS(.if_match = span_str("W/" TAG)), 412);
	cr_expect_eq(STATUS(.if_unmodified_since = span_str(EARLIER)), 412);
	cr_expect_eq(STATUS(.if_unmodified_since = span_str(LATER)), 200);
	cr_expect_eq(STATUS(.if_unmodified_since = span_str("soon")), 200);
}

Test(files_conditions, a_range_is_resumed_only_for_the_same_file)
{
	const struct span range = span_str("bytes=1-");

	cr_expect_eq(STATUS(.range = range, .if_range = span_str(TAG)), 206);
	cr_expect_eq(STATUS(.range = range, .if_range = span_str(DATE)), 206);
	cr_expect_eq(STATUS(.range = range, .if_range = span_str("W/" TAG)), 200);
	cr_expect_eq(STATUS(.range = range, .if_range = span_str(LATER)), 200);
}

Test(files_conditions, ranges)
{
	static const struct {
		const char *text;
		struct files_selection want;
	} rows[] = {
		{"bytes=0-0", {206, 0, 1}},
		{"BYTES=2-", {206, 2, 8}},
		{"bytes=9-99999999999999999999999", {206, 9, 1}},
		{"bytes=-3", {206, 7, 3}},
		{"bytes=-30", {206, 0, 10}},
		{"bytes=10-", {416, 0, 0}},
		{"bytes=-0", {416, 0, 0}},
		{"bytes=99999999999999999999999-", {416, 0, 0}},
		{"bytes=0-1,4-5", {200, 0, 10}},
		{"bytes=-1,-2", {200, 0, 10}},
		{"bytes=5-4", {200, 0, 10}},
		{"bytes=-", {200, 0, 10}},
		{"bytes=5", {200, 0, 10}},
		{"bytes", {200, 0, 10}},
		{"lines=0-1", {200, 0, 10}},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct files_selection got =
			choose((struct files_request){.range = span_str(rows[i].text)});

		cr_expect(got.status == rows[i].want.status && got.first == rows[i].want.first &&
				  got.n == rows[i].want.n,
			"%s", rows[i].text);
	}
}
