#include "base/redact.h"

#include "base/arena.h"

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

Test(redact, quotes_hide_known_and_likely_secrets)
{
	static const char *const known[] = {"correct horse/battery", "1234", "on"};
	static const char *const cases[][2] = {
		{"", ""},
		{"Error: who? Ask a@b.test on #help", "Error: who? Ask a@b.test on #help"},
		{"got correct horse/battery and 1234.", "got *** and ***."},
		{"/CORRECT+horse%2Fbattery/%", "/***/%"},
		{"cut at correct ho", "cut at ***"},
		{"//u:p/w?@a.test/x;id=1 and https://t@b.test/#x",
			"//***@a.test/x;*** and https://***@b.test/#***"},
		{"http://aaaaaaaaaaaaaaaaaaaaaaaa.test/aaaaaaaaaaaaaaaaaaaaaaaa",
			"http://aaaaaaaaaaaaaaaaaaaaaaaa.test/***"},
		{"{\"error\":1,\"token\":\"x\"}", "{\"error\":1,\"token\":***"},
		{"refused Bearer x", "refused Bearer ***"},
	};
	struct redact_secrets secrets = {0};
	struct arena *a = arena_try_new();
	char out[80];

	for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++)
		redact_secrets_add(&secrets, a, span_str(known[i]));
	redact_secrets_sort(&secrets);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		cr_expect_str_eq(redact_quote(&secrets, span_str(cases[i][0]), out, sizeof(out)),
			cases[i][1]);
	cr_expect_str_eq(redact_quote(&secrets, span_str("a correct horse"), out, 7), "a ***");
	arena_free(a);
}
