#include "http/query.h"

#include <criterion/criterion.h>

#define LONG "0123456789abcdef"

static void expect_cut(const char *target, size_t cut_at, const char *expected)
{
	uint8_t *out = malloc(HTTP_MASKED_SIZE(strlen(target)));
	struct span masked = http_query_mask(span_str(target), cut_at, out);

	cr_expect(span_eq(masked, span_str(expected)), "%s gives %.*s", target, (int)masked.n,
		(const char *)masked.p);
	free(out);
}

static void expect(const char *target, const char *expected)
{
	expect_cut(target, SIZE_MAX, expected);
}

static void expect_kept(const char *target)
{
	expect(target, target);
}

Test(query, well_known_name_is_masked_at_any_length)
{
	expect("/?Token=a&password=b&secret=", "/?Token=***&password=***&secret=");
}

Test(query, long_value_is_masked_by_the_end_of_its_name)
{
	expect("/?X-Plex-Token=" LONG "&private_token=" LONG,
		"/?X-Plex-Token=***&private_token=***");
	expect("/?authSig=" LONG "&a=1&X-Amz-Signature=" LONG,
		"/?authSig=***&a=1&X-Amz-Signature=***");
	expect("/?action=rp&key=" LONG "&code=" LONG, "/?action=rp&key=***&code=***");
	expect("/?u[token]=" LONG "&u%5Bkey%5D=" LONG, "/?u[token]=***&u%5Bkey%5D=***");
}

Test(query, short_value_or_other_name_is_kept)
{
	expect_kept("/?code=DE&page_token=2&key=0123456789abcde");
	expect_kept("/?keyword=" LONG "&author=" LONG "&=" LONG "&]=" LONG "&key");
	expect_kept("/key=" LONG);
}

Test(query, space_ends_a_value)
{
	expect_kept("GET /?code=DE HTTP/1.1\r\nHost: example.org");
	expect("GET /?code=" LONG " HTTP/1.1", "GET /?code=*** HTTP/1.1");
}

Test(query, truncated_value_counts_as_long)
{
	expect_cut("/?code=DE&key=0123", 18, "/?code=DE&key=***");
	expect_cut("?key=0", 6, "?key=***");
	expect_cut("/?q=0123", 8, "/?q=0123");
}
