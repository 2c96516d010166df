#include "url/url.h"

#include <criterion/criterion.h>
#include <stdio.h>

static const struct url base = {true, 443, "a.test", "/b/c/d?q"};

Test(url, any_text_is_split_as_it_is_written)
{
	/* The text, and its scheme, authority, host, port and rest. */
	static const char *const cases[][6] = {{"", "", "", "", "", ""},
		{"HTTPS://A.test:8443/b?c#d", "HTTPS", "A.test:8443", "A.test", "8443", "/b?c#d"},
		{"http://u:p@q@a.test?x=/@", "http", "u:p@q@a.test", "a.test", "", "?x=/@"},
		{"http://a.test#@b.test", "http", "a.test", "a.test", "", "#@b.test"},
		{"h2c://[::1]:80", "h2c", "[::1]:80", "[::1]", "80", ""},
		{"[::1]/", "", "[::1]", "[::1]", "", "/"}, {"[::1", "", "[::1", "[::1", "", ""},
		{"a.test:80/b", "", "a.test:80", "a.test", "80", "/b"},
		{"a.test:", "", "a.test:", "a.test", "", ""}, {":80", "", ":80", "", "80", ""},
		{"/to/http://a.test", "", "", "", "", "/to/http://a.test"},
		{"unix:///run/a", "unix", "", "", "", "/run/a"}, {"://a", "", ":", "", "", "//a"}};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct url_parts u = url_split(cases[i][0]);
		char port[16] = "";
		struct span parts[] = {
			u.scheme, u.authority, u.host, span_of(port, 0), span_str(u.rest)};

		if (u.port > 0)
			parts[3].n = (size_t)snprintf(port, sizeof(port), "%u", u.port);
		for (size_t k = 0; k < sizeof(parts) / sizeof(parts[0]); k++)
			cr_expect(span_eq(parts[k], span_str(cases[i][k + 1])), "part %zu of %s", k,
				cases[i][0]);
	}
}

Test(url, an_invalid_port_is_too_large)
{
	cr_expect_eq(url_split("a:65535").port, 65535);
	cr_expect_gt(url_split("a:65536").port, UINT16_MAX);
	cr_expect_gt(url_split("a:4294967376").port, UINT16_MAX);
	cr_expect_gt(url_split("a:8x").port, UINT16_MAX);
	cr_expect_gt(url_split("2001:db8::1").port, UINT16_MAX);
}

Test(url, only_the_whole_scheme_counts)
{
	cr_expect(url_split("HTTP://a").is_http && !url_split("HTTP://a").is_https);
	cr_expect(url_split("Https://a").is_https && !url_split("Https://a").is_http);
	cr_expect(!url_split("httpx://a").is_http && !url_split("http:/a").is_http);
	cr_expect(!url_split(NULL).is_http && !url_split("wss://a").is_https);
}

Test(url, references_resolve_as_in_a_browser)
{
	static const char *const cases[][2] = {{"", "https://a.test/b/c/d?q"},
		{"?y", "https://a.test/b/c/d?y"}, {"g#s", "https://a.test/b/c/g"},
		{".", "https://a.test/b/c/"}, {"../g/", "https://a.test/b/g/"},
		{"../../../g", "https://a.test/g"},
		{"/g//.h?x/../y", "https://a.test/g//.h?x/../y"},
		{"g?u=http://x", "https://a.test/b/c/g?u=http://x"},
		{"//B.test:443", "https://b.test/"},
		{"HTTP://u:p@b.test:443?x", "http://b.test:443/?x"},
		{"wss://b.test/a b\r\n", "https://b.test/a%20b%0D%0A"}};
	char origin[URL_ORIGIN_SIZE], text[URL_ORIGIN_SIZE + URL_TARGET_SIZE];
	struct url url;

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		cr_assert(url_resolve(&base, span_str(cases[i][0]), &url), "%s", cases[i][0]);
		snprintf(text, sizeof(text), "%s%s", url_origin(&url, origin), url.target);
		cr_expect_str_eq(text, cases[i][1]);
	}
}

Test(url, other_schemes_and_invalid_hosts_are_refused)
{
	static const char *const cases[] = {
		"mailto:a@b.test", "http:", "http://", "//a b/", "http://a.test:65536/"};
	struct url url;

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		cr_expect(!url_resolve(&base, span_str(cases[i]), &url), "%s", cases[i]);
}
