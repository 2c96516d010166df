#include "http/coding.h"

#include <criterion/criterion.h>

static bool wants_gzip(const struct http_coding *c)
{
	static const enum http_encoding gzip = HTTP_ENCODING_GZIP;

	return http_coding_choose(c, &gzip, 1) == gzip;
}

static bool wants(const char *value)
{
	struct http_coding c = http_coding_begin();

	http_coding_read(&c, span_str(value));
	return wants_gzip(&c);
}

Test(http_coding, gzip_is_chosen_when_listed_or_matched_by_a_wildcard)
{
	static const char *const good[] = {"gzip", "GZIP", "deflate, gzip, br", "gzip;q=0.5",
		"gzip ; q=1.000", "*", "br;q=1.0, gzip;q=0.8, *;q=0.1", "x-gzip", "gzip;q=0.001",
		"identity;q=0.5, gzip;q=0.5"};

	for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++)
		cr_expect(wants(good[i]), "%s", good[i]);
}

Test(http_coding, gzip_is_not_chosen_when_refused_or_weighted_lower)
{
	static const char *const bad[] = {"", "identity", "br", "gzip;q=0", "gzip;q=0.000",
		"*, gzip;q=0", "*;q=0", "gzip;q=2", "gzip;q=1.001", "gzip;q=0.1234", "gzip;q=x",
		"gzip;level=9", "gzip;q=0.5, identity", "gzipped", "zstd"};

	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		cr_expect_not(wants(bad[i]), "%s", bad[i]);
}

Test(http_coding, repeated_headers_form_one_list)
{
	struct http_coding c = http_coding_begin();

	http_coding_read(&c, span_str("br"));
	http_coding_read(&c, span_str("gzip"));
	cr_expect(wants_gzip(&c));
	http_coding_read(&c, span_str("identity;q=1"));
	cr_expect(wants_gzip(&c));
}
