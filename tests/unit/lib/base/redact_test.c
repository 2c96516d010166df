#include "base/redact.h"

#include <criterion/criterion.h>

Test(redact, credentials_are_hidden)
{
	static const char *const cases[][2] = {
		{"http://u:pw@auth:80/verify", "http://***@auth:80/verify"},
		{"http://u:p/w@#?x@auth/", "http://***@auth/"},
		{"https://token@auth/", "https://***@auth/"},
		{"u:pw@auth:80", "***@auth:80"},
		{"http://auth/v?rd=a&k=b", "http://auth/v?rd=***&k=***"},
		{"/health?x=1", "/health?x=***"},
		{"https://chat.test/hooks/1/aaaaaaaaaaaaaaaaaaaaaaaa",
			"https://chat.test/hooks/1/***"},
		{"ann:$2y$05$abc", "ann:***"},
		{"ann:{SHA}abc", "ann:***"},
		{"Bearer abc", "Bearer ***"},
		{"X-Api-Key: abc", "X-Api-Key: ***"},
		{"Header(`X-Token`, `abc`) &&", "Header(`X-Token`,***"},
		{"Query(`secret=abc`)", "Query(`secret=***"},
	};
	char out[100];

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		cr_expect_str_eq(redact(cases[i][0], out, sizeof(out)), cases[i][1]);
}

Test(redact, other_text_is_unchanged)
{
	static const char *const cases[] = {"", "auth@file", "ops@example.org",
		"http://auth:80/a?b", "auth:9091", "/etc/aegislb/key.pem",
		"Host(`auth.test`) && Foo(`a`)", "(?=a)"};
	char out[100];

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		cr_expect_str_eq(redact(cases[i], out, sizeof(out)), cases[i]);
}

Test(redact, truncation_reveals_nothing)
{
	static const char url[] = "http://user:password@auth/", hidden[] = "http://***@auth/";
	char out[sizeof(hidden)];

	for (size_t size = 1; size <= sizeof(out); size++) {
		cr_assert_eq(strlen(redact(url, out, size)), size - 1);
		cr_assert_eq(strncmp(out, hidden, size - 1), 0);
	}
}
